// Passes on a request that takes over its connection. The client's bytes flow only after the engine has accepted the takeover. Otherwise
// the engine would read them as further requests, which the authorizer has not seen.

import type { Duplex } from 'node:stream'
import { CodedError } from '../../../lib/errors.ts'
import type { Engine } from '../../engine/engine.ts'
import { headerOf, type RawRequest, withoutHeaders } from '../http/raw-request.ts'
import { outputLost } from './broken-execs.ts'

const MAX_HEAD_BYTES = 64 * 1024
const BAD_GATEWAY = 502

/**
 * Sends the request to the engine, and connects the client with the engine in both directions.
 * @param body the request's body; undefined if it has not been read and its length is unknown. In that case the client's bytes are passed
 *   on at once, and only the header `Connection: close` keeps the engine from reading them as another request.
 * @returns the status of the engine's response, as soon as that begins
 * @throws {CodedError} ENGINE_UNREACHABLE, CONNECTION_CLOSED
 */
export async function passRaw(engine: Engine, request: RawRequest, body: Buffer | undefined): Promise<number> {
  const { client, message } = request
  const url = await engine.versionedUrl(request.url)
  const upstream = await engine.connect()
  if (client.destroyed) {
    upstream.destroy()
    throw new CodedError('CONNECTION_CLOSED', 'the client has disconnected')
  }
  closeTogether(client, upstream)
  upstream.write(Buffer.concat([headBytes({ ...request, url }), body ?? Buffer.alloc(0)]))
  if (body === undefined) {
    message?.pipe(upstream, { end: false })
    client.pipe(upstream)
  }
  upstream.pipe(client)
  const head = await responseHead(upstream)
  const status = Number(/^HTTP\/1\.[01] (\d{3})/.exec(head)?.[1] ?? BAD_GATEWAY)
  // Without `Upgrade`, an engine accepts the takeover with a 200 response that has neither a length nor a transfer encoding.
  const hasTakenOver = status === 101 || (status === 200 && !/^(?:content-length|transfer-encoding):/im.test(head))
  // While the body is still being streamed, only an error status stops the input: a successful answer may come before the body's end.
  if (body === undefined ? status >= 300 : !hasTakenOver) dropInput(client, upstream)
  else if (body !== undefined) client.pipe(upstream)
  return status
}

function headBytes(request: RawRequest): Buffer {
  const connection = headerOf(request, 'connection')
  const lines = [
    `${request.method} ${request.url} HTTP/1.1`,
    ...(headerOf(request, 'host') === undefined ? ['Host: docker'] : []),
    ...withoutHeaders(request, ['connection', 'expect']).headers.map(([name, value]) => `${name}: ${value}`),
    `Connection: ${connection === undefined ? '' : `${connection}, `}close`,
  ]
  return Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1')
}

/**
 * When one side closes the connection, the other is closed after its data is written. Before that, each side can end its own direction:
 * `docker exec -i` ends its input and still reads the output.
 */
function closeTogether(client: Duplex, upstream: Duplex): void {
  for (const [side, other] of [
    [client, upstream],
    [upstream, client],
  ] as const) {
    side.on('close', () => other.end(() => other.destroy()))
  }
  client.on('error', () => upstream.destroy())
  // The client is told of lost output only if the tunnel to the node has failed (a CodedError). An ordinary socket error also occurs when a
  // command exits before it has read its input.
  upstream.on('error', (error) =>
    client.destroy(error instanceof CodedError && !upstream.readableEnded ? outputLost() : undefined),
  )
}

/** Resolves with the response's headers as soon as they are complete, or with '' if they never are. */
function responseHead(upstream: Duplex): Promise<string> {
  return new Promise((resolve) => {
    let seen = ''
    const finish = (head: string): void => {
      upstream.off('data', look).off('end', fail).off('close', fail)
      resolve(head)
    }
    const fail = (): void => finish('')
    const look = (chunk: Buffer): void => {
      seen += chunk.toString('latin1', 0, MAX_HEAD_BYTES)
      const end = seen.indexOf('\r\n\r\n')
      if (end >= 0) finish(seen.slice(0, end))
      else if (seen.length >= MAX_HEAD_BYTES) fail()
    }
    upstream.on('data', look).on('end', fail).on('close', fail)
  })
}

function dropInput(client: Duplex, upstream: Duplex): void {
  client.unpipe(upstream)
  if (client.readableEnded) upstream.end()
  else client.once('end', () => upstream.end()).resume()
}
