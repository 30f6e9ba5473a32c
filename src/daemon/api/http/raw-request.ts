// A request that takes over its connection, as attach, exec and build sessions do. Old clients send it without the header `Upgrade`. Node's
// HTTP server cannot give such a connection back, so `gate` checks the first bytes of each new connection before that server gets it.

import { type IncomingMessage, STATUS_CODES } from 'node:http'
import type { Duplex } from 'node:stream'
import { httpStatus } from '../../../api/responses/error-status.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError, errorMessage } from '../../../lib/errors.ts'
import { shortMessage } from '../../../lib/text/short-message.ts'
import { MAX_BODY_BYTES, readBody } from './call.ts'

export type Header = readonly [name: string, value: string]

export interface RawRequest {
  readonly method: string
  readonly url: string
  /** the headers as a list, because a build session repeats headers that must not be joined */
  readonly headers: readonly Header[]
  /** the client's connection; the next byte to be read is the first one after the headers */
  readonly client: Duplex
  /** the request, if Node's HTTP server has parsed it; some versions of Node deliver the body through this object */
  readonly message?: IncomingMessage
}

/** Converts a request that Node's HTTP server has parsed. `head` has the bytes that the server has read after the headers. */
export function upgradeRequest(message: IncomingMessage, client: Duplex, head: Buffer): RawRequest {
  client.unshift(head)
  const { method = 'GET', url = '/', rawHeaders } = message
  const headers = rawHeaders.flatMap((name, at): Header[] => (at % 2 === 0 ? [[name, rawHeaders[at + 1] ?? '']] : []))
  return { method, url, headers, client, message }
}

/**
 * Parses a request that takes over its connection without `Upgrade`.
 * @param seen all that the client has sent so far, with at least the request line and the headers
 * @throws {CodedError} INVALID_PARAMETER for a header line that an engine might read differently than swarmd
 */
export function hijackRequest(client: Duplex, seen: Buffer): RawRequest {
  const end = seen.indexOf('\r\n\r\n')
  client.unshift(seen.subarray(end + 4))
  const [first = '', ...lines] = seen.toString('latin1', 0, end).split('\r\n')
  const [method = '', url = ''] = first.split(' ')
  const headers = lines.map((line): Header => {
    const [, name, value = ''] = /^([\w!#$%&'*+.^`|~-]+):([^\r\n]*)$/.exec(line) ?? []
    if (name === undefined) throw refusal('malformed header line')
    return [name, value.trim()]
  })
  return { method, url, headers, client }
}

/**
 * Returns a header's value. The values of a repeated header are joined, as in Node.
 * @param name in lower case
 */
export function headerOf({ headers }: RawRequest, name: string): string | undefined {
  const values = headers.filter(([each]) => each.toLowerCase() === name).map(([, value]) => value)
  return values.length === 0 ? undefined : values.join(', ')
}

/** Returns the request without the headers in `names`, which must be in lower case. */
export function withoutHeaders(request: RawRequest, names: readonly string[]): RawRequest {
  return { ...request, headers: request.headers.filter(([name]) => !names.includes(name.toLowerCase())) }
}

/**
 * Reads the body and leaves what follows it on the connection.
 * @returns undefined, and reads nothing, if the body is chunked or longer than MAX_BODY_BYTES
 * @throws {CodedError} INVALID_PARAMETER, CONNECTION_CLOSED
 */
export async function readRawBody(request: RawRequest): Promise<Buffer | undefined> {
  const length = headerOf(request, 'content-length') ?? '0'
  if (!/^\d+$/.test(length)) throw refusal(`invalid Content-Length ${JSON.stringify(length)}`)
  if (headerOf(request, 'transfer-encoding') !== undefined || Number(length) > MAX_BODY_BYTES) return undefined
  const parsed = request.message ? await readBody(request.message) : Buffer.alloc(0)
  return Buffer.concat([parsed, await readBytes(request.client, Number(length) - parsed.length)])
}

function readBytes(client: Duplex, count: number): Promise<Buffer> {
  if (count === 0) return Promise.resolve(Buffer.alloc(0))
  return new Promise((resolve, reject) => {
    const finish = (bytes?: Buffer): void => {
      client.off('readable', look).off('end', fail).off('close', fail)
      if (bytes?.length === count) resolve(bytes)
      else
        reject(new CodedError('CONNECTION_CLOSED', 'the client closed the connection before its request was complete'))
    }
    const fail = (): void => finish()
    const look = (): void => {
      const bytes = client.read(count) as Buffer | null
      if (bytes) finish(bytes)
    }
    client.on('readable', look).on('end', fail).on('close', fail)
    if (!client.readable) fail()
  })
}

export const UPGRADED = 101

/** Tells the client that its connection is a raw stream from now on. */
export function acceptUpgrade(client: Duplex): void {
  client.write(`HTTP/1.1 ${UPGRADED} UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n`)
}

/** Sends an error as an HTTP response on a connection without a ServerResponse, and closes the connection. */
export function refuseRaw(client: Duplex, error: unknown): void {
  const status = httpStatus(error)
  const message = `${JSON.stringify({ message: shortMessage(errorMessage(error)) })}\n`
  // Unread input must be discarded, because the connection closes only after all of the client's data has been read.
  client.resume()
  client.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(message)}\r\nConnection: close\r\n\r\n${message}`,
  )
}

const MAX_HEAD_BYTES = 16 * 1024
const TAKES_OVER = /^POST (\S*\/(?:containers\/[^/\s]+\/attach|exec\/[^/\s]+\/start))(?=[?\s])\S* HTTP\/1\.1\r\n/

function mayTakeOver(head: string): 'no' | 'yes' | 'unclear' {
  const start = 'POST '
  if (!head.startsWith(start.slice(0, head.length))) return 'no'
  const lineEnd = head.indexOf('\r\n')
  if (lineEnd < 0) return head.length < MAX_HEAD_BYTES ? 'unclear' : 'no'
  if (!TAKES_OVER.test(head)) return 'no'
  const headEnd = head.indexOf('\r\n\r\n')
  if (headEnd < 0) return head.length < MAX_HEAD_BYTES ? 'unclear' : 'no'
  const lines = head.slice(0, headEnd).split('\r\n').slice(1)
  // A request with the header `Upgrade` is left to Node's HTTP server, which can hand over such a connection itself.
  return lines.some((line) => /^upgrade\s*:/i.test(line)) ? 'no' : 'yes'
}

/**
 * Reads the first bytes of a connection. If they are a request that takes over the connection, calls `takeOver` with these bytes; otherwise
 * puts the bytes back and calls `serve`.
 */
export function gate(
  socket: Duplex,
  handlers: { readonly serve: (socket: Duplex) => void; readonly takeOver: (socket: Duplex, head: Buffer) => void },
): void {
  let seen: Buffer = Buffer.alloc(0)
  const stop = () => {
    socket.off('readable', look)
    socket.off('end', ended)
    socket.off('error', ended)
  }
  const ended = () => {
    stop()
    socket.destroy()
  }
  const look = () => {
    for (let chunk = socket.read() as Buffer | null; chunk !== null; chunk = socket.read() as Buffer | null) {
      seen = Buffer.concat([seen, chunk])
    }
    if (seen.length === 0) return
    const verdict = mayTakeOver(seen.toString('latin1'))
    if (verdict === 'unclear') return
    stop()
    if (verdict === 'yes') handlers.takeOver(socket, seen)
    else {
      socket.unshift(seen)
      handlers.serve(socket)
    }
  }
  socket.on('readable', look)
  socket.on('end', ended)
  socket.on('error', ended)
}
