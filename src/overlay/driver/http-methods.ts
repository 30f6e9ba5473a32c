// HTTP server for Docker's plugin protocol: POST /Object.Method, with JSON in the request and the answer; an
// error answer is `{ Err }`. swarmd calls swarmd-net with the same protocol, on another socket.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { bodyWithin } from '../../lib/net/http-exchange.ts'
import type { Answer, Method } from './network-driver.ts'

export interface MethodServerOptions {
  /** Methods by name (`Object.Method`). Each receives a signal that aborts when the caller disconnects. */
  readonly methods: Readonly<Record<string, Method>>
  readonly bodyBytesMax: number
  readonly log: Log
}

const CONTENT_TYPE = 'application/vnd.docker.plugins.v1.2+json'

export function createMethodServer(options: MethodServerOptions): Server {
  const server = createServer({ requestTimeout: 0, keepAliveTimeout: 60_000 }, (request, response) => {
    void respond(options, request, response)
  })
  server.on('clientError', (_, socket) => socket.destroy())
  return server
}

/**
 * The server for the engine. The engine repeats a broken call without its body, which fails the container's start. So each call gets a
 * connection of its own: one that is kept open could be closed just as the engine uses it.
 */
export function createDriverServer(options: MethodServerOptions): Server {
  const server = createMethodServer(options)
  return server.prependListener('request', (_, response) => response.setHeader('Connection', 'close'))
}

/** Accepts no further call, and waits until those that have begun are answered, or until `signal` aborts. */
export async function finishCalls(server: Server, signal: AbortSignal): Promise<void> {
  await once(server.close(), 'close', { signal }).catch(() => {})
}

async function respond(
  options: MethodServerOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const name = (request.url ?? '').slice(1)
  const gone = new AbortController()
  response.once('close', () => gone.abort())
  try {
    const method = Object.hasOwn(options.methods, name) ? options.methods[name] : undefined
    if (!method) throw new CodedError('NO_METHOD', `swarmd-net has no ${name}`)
    const body = await readBody(request, options.bodyBytesMax)
    const parsed: unknown = body === '' ? {} : JSON.parse(body)
    const answer = await method(typeof parsed === 'object' && parsed !== null ? (parsed as Answer) : {}, gone.signal)
    options.log.debug({ method: name }, 'answered')
    send(response, 200, answer)
  } catch (error) {
    if (gone.signal.aborted) return
    const code = errorCode(error)
    const coded = error instanceof CodedError
    const expected = coded || error instanceof SyntaxError
    options.log.warn(
      { method: name, code, reason: expected ? errorMessage(error) : stackOf(error) },
      'a call to swarmd-net failed',
    )
    const answer = { Err: errorMessage(error), Code: code ?? '', Retryable: coded && error.retryable }
    send(response, code === 'NO_METHOD' ? 404 : 500, answer)
  }
}

function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error)
}

function send(response: ServerResponse, status: number, answer: Answer): void {
  const body = JSON.stringify(answer)
  response.writeHead(status, { 'Content-Type': CONTENT_TYPE, 'Content-Length': Buffer.byteLength(body) })
  response.end(body)
}

async function readBody(request: IncomingMessage, bytesMax: number): Promise<string> {
  const body = await bodyWithin(request, bytesMax)
  if (!body) throw new CodedError('TOO_LARGE', `the request is larger than ${bytesMax} bytes`)
  return body.toString()
}
