// Passes a request that does not concern the cluster to an engine, in an API version that the engine supports. Requests and responses are
// streamed. Requests that take over their connection are in pass-raw.ts.

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { Readable, Writable } from 'node:stream'
import { LOGIN_HEADER, paddedLogin } from '../../../api/images/registry-login.ts'
import { BufferCollector } from '../../../lib/process/buffer-collector.ts'
import type { Engine } from '../../engine/engine.ts'
import { readBody } from '../http/call.ts'
import { endToEndHeaders } from '../http/passed-headers.ts'

export interface EngineRequest {
  readonly method: string
  readonly url: string
  readonly headers: OutgoingHttpHeaders
  readonly body: Buffer | Readable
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
  const { method = 'GET', url = '/' } = request
  const whole = body ?? (await readSmallBody(request))
  const headers = endToEndHeaders(request.headers)
  const login = headers[LOGIN_HEADER]
  if (typeof login === 'string') headers[LOGIN_HEADER] = paddedLogin(login)
  if (whole === undefined && request.headers['transfer-encoding'] !== undefined)
    headers['transfer-encoding'] = 'chunked'
  await relay(engine, { method, url, headers, body: whole ?? request }, response)
}

/** Like `passThrough`, for a request that swarmd has built itself. */
export async function relay(
  engine: Engine,
  { method, url, headers, body }: EngineRequest,
  response: ServerResponse,
): Promise<void> {
  const path = await engine.versionedUrl(url)
  if (response.destroyed) return // the client has gone
  await new Promise<void>((resolve, reject) => {
    const outgoing = engine.request({ method, path, headers })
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
      pipeBulk(incoming, response)
    })
    response.on('close', () => {
      outgoing.destroy()
      resolve()
    })
    if (Buffer.isBuffer(body)) outgoing.end(body)
    else pipeBulk(body, outgoing)
  })
}

/** A body may be a file of many gigabytes. */
function pipeBulk(from: Readable, to: Writable): void {
  const garbage = new BufferCollector()
  from.pipe(to)
  from.on('data', (chunk: Buffer) => garbage.count(chunk.length))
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
