// Passes all requests that do not concern the cluster to the local engine, in an API version that the engine supports. Requests and
// responses are streamed; connections that switch from HTTP to another protocol (attach, exec, sessions) are copied byte by byte.

import { type IncomingHttpHeaders, type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http'
import type { Duplex } from 'node:stream'
import { httpStatus } from '../../../api/error-status.ts'
import { LOGIN_HEADER, paddedLogin } from '../../../api/registry-login.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { readBody } from '../http/call.ts'
import type { Engine } from './engine.ts'

const HOP_BY_HOP = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
  'expect',
  'te',
])

/** Removes the headers that concern only one connection and must not be passed on. */
export function endToEndHeaders(headers: IncomingHttpHeaders): Record<string, string | string[]> {
  const kept: Record<string, string | string[]> = {}
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined && !HOP_BY_HOP.has(name)) kept[name] = value
  }
  return kept
}

const SMALL_BODY_BYTES = 256 * 1024

/**
 * Reads a small body, so that headers and body can be sent to the engine in one write. An engine may refuse a request
 * as soon as it has read the headers, and then stops reading. A second write would fail and hide the engine's answer.
 */
async function readSmallBody(request: IncomingMessage): Promise<Buffer | undefined> {
  const length = Number(request.headers['content-length'] ?? Number.NaN)
  return length <= SMALL_BODY_BYTES ? readBody(request) : undefined
}

/**
 * Sends the request to the engine, and the engine's response to the client. Resolves when both have ended.
 * @param body the request's body, if it has been read already; otherwise, the body is streamed
 */
export async function passThrough(
  engine: Engine,
  request: IncomingMessage,
  response: ServerResponse,
  body?: Buffer,
): Promise<void> {
  const path = await engine.versionedUrl(request.url ?? '/')
  const whole = body ?? (await readSmallBody(request))
  if (response.destroyed) return // the client has gone
  await new Promise<void>((resolve, reject) => {
    const headers = endToEndHeaders(request.headers)
    const login = headers[LOGIN_HEADER]
    if (typeof login === 'string') headers[LOGIN_HEADER] = paddedLogin(login)
    const chunked = request.headers['transfer-encoding'] !== undefined
    const outgoing = engine.request({
      method: request.method ?? 'GET',
      path,
      headers: chunked && whole === undefined ? { ...headers, 'transfer-encoding': 'chunked' } : headers,
    })
    outgoing.on('error', (error) => {
      if (response.destroyed) resolve()
      else if (response.headersSent) {
        response.destroy()
        resolve()
      } else reject(engine.unreachable(error))
    })
    outgoing.on('response', (incoming) => {
      if (incoming.statusCode === 503) {
        readBody(incoming).then((refusal) => {
          const text = withoutEnginesAdvice(refusal.toString('utf8'))
          const { 'content-length': _, ...kept } = endToEndHeaders(incoming.headers)
          response.writeHead(503, { ...kept, 'content-length': Buffer.byteLength(text) })
          response.end(text)
        }, reject)
        return
      }
      try {
        response.writeHead(incoming.statusCode ?? 502, incoming.statusMessage, endToEndHeaders(incoming.headers))
      } catch (error) {
        // Another node may send a response that Node can parse, but that `writeHead` refuses. The client then gets an
        // error instead. The status text is cleared, because `writeHead` would refuse it again.
        response.statusMessage = ''
        outgoing.destroy(error as Error)
        return
      }
      // Streams such as /events may send nothing for a long time, but the client must see at once that they are open.
      response.flushHeaders()
      incoming.on('error', () => response.destroy())
      incoming.pipe(response)
    })
    response.on('close', () => {
      outgoing.destroy()
      resolve()
    })
    if (whole !== undefined) outgoing.end(whole)
    else request.pipe(outgoing)
  })
}

/**
 * An engine that is not in swarm mode advises the user to run `docker swarm init`. On the engine's own socket, that would create a second
 * swarm on this machine, so another text replaces the advice.
 */
function withoutEnginesAdvice(refusal: string): string {
  return refusal.replace(
    /This node is not a swarm manager\. Use \\"docker swarm init\\" .*?try again\./,
    "The Docker Engine can do this only in its own Swarm mode, which has to stay off beside swarmd, and the cluster's managers have nothing of the kind.",
  )
}

/**
 * The first line and the headers of the request, with another path. `Connection: close` makes the engine close the connection after its
 * answer, unless it switches to the requested protocol.
 */
function headBytes(request: IncomingMessage, path: string): string {
  const lines = [`${request.method} ${path} HTTP/1.1`]
  const raw = request.rawHeaders
  let hasConnection = false
  for (let at = 0; at + 1 < raw.length; at += 2) {
    const name = raw[at] ?? ''
    const isConnection = name.toLowerCase() === 'connection'
    hasConnection ||= isConnection
    lines.push(`${name}: ${raw[at + 1]}${isConnection ? ', close' : ''}`)
  }
  if (!hasConnection) lines.push('Connection: close')
  return `${lines.join('\r\n')}\r\n\r\n`
}

/**
 * Copies data between the client and the engine in both directions. Each side can end its own direction first: `docker exec -i` ends its
 * input and still reads the output. When one side closes the connection, the other is closed after its data is written.
 */
function splice(client: Duplex, engine: Duplex): void {
  client.pipe(engine)
  engine.pipe(client)
  for (const [side, other] of [
    [client, engine],
    [engine, client],
  ] as const) {
    side.on('error', () => other.destroy())
    side.on('close', () => other.end(() => other.destroy()))
  }
}

/**
 * Passes on a request with the header `Upgrade`: `tcp`, or `h2c` for a build session. The engine answers, and then uses the same connection
 * for the new protocol.
 */
export async function passUpgrade(
  engine: Engine,
  request: IncomingMessage,
  client: Duplex,
  head: Buffer,
): Promise<void> {
  const path = await engine.versionedUrl(request.url ?? '/')
  await passRaw(engine, client, Buffer.concat([Buffer.from(headBytes(request, path), 'latin1'), head]), request)
}

/**
 * Sends `firstBytes` to the engine, then copies data in both directions.
 * @param request must be given if Node's HTTP server has parsed the request: the server may already have read a part of
 *   the body
 * @throws {CodedError} ENGINE_UNREACHABLE
 */
export async function passRaw(
  engine: Engine,
  client: Duplex,
  firstBytes: Buffer,
  request?: IncomingMessage,
): Promise<void> {
  let broken = false
  client.on('error', () => {
    broken = true
  })
  const upstream = await engine.connect()
  if (broken || client.destroyed) {
    upstream.destroy()
    return
  }
  upstream.write(firstBytes)
  request?.on('data', (chunk: Buffer) => upstream.write(chunk))
  splice(client, upstream)
}

/** Sends an error as an HTTP response on a connection without a ServerResponse. */
export function refuseRaw(client: Duplex, error: unknown): void {
  const status = httpStatus(error)
  const message = `${JSON.stringify({ message: errorMessage(error) })}\n`
  client.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(message)}\r\nConnection: close\r\n\r\n${message}`,
  )
}
