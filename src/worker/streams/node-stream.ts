// Serves one stream that a manager has requested. Each stream has its own connection to the manager's `/bulk`. The
// manager grants credit in bytes, and this node sends no more than that, so a slow reader delays only its own stream.

import type { Duplex } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { StreamFrame } from '../../api/messages/dispatcher.ts'
import { decodeFrame, encodeFrame } from '../../api/messages/stream-frame.ts'
import { Tunnel } from '../../api/messages/tunnel.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Connection } from '../../lib/net/connection.ts'

const FRAME_BYTES_MAX = 64 * 1024

/** Runs until the source ends, the manager closes the stream, the connection breaks or `signal` aborts. Never throws. */
export async function serveStream(
  connection: Connection,
  streamId: string,
  source: (signal: AbortSignal) => AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  const stopped = new AbortController()
  const stop = () => stopped.abort()
  if (signal.aborted) stop()
  else signal.addEventListener('abort', stop, { once: true })
  let creditBytes = 0
  let wake = () => {}
  stopped.signal.addEventListener('abort', () => wake(), { once: true })
  const send = (frame: StreamFrame) => connection.send(encodeFrame(frame))
  connection.listen({
    onMessage: (bytes) => {
      const frame = parse(bytes)
      if (frame?.kind === 'credit') {
        creditBytes += frame.bytes
        wake()
      } else stop()
    },
    onClose: stop,
  })
  try {
    send({ kind: 'open', streamId })
    for await (const chunk of source(stopped.signal)) {
      for (let at = 0; at < chunk.length && !stopped.signal.aborted; ) {
        if (creditBytes <= 0) {
          await new Promise<void>((resolve) => {
            wake = resolve
          })
          continue
        }
        const data = chunk.subarray(at, at + Math.min(FRAME_BYTES_MAX, creditBytes))
        creditBytes -= data.length
        at += data.length
        send({ kind: 'data', data })
      }
      if (stopped.signal.aborted) break
    }
    if (!stopped.signal.aborted) send({ kind: 'end' })
  } catch (error) {
    if (!stopped.signal.aborted) sendError(connection, error)
  } finally {
    signal.removeEventListener('abort', stop)
    connection.close()
  }
}

/** Opens the stream as a tunnel, and lets `serve` use it. Never throws. */
export async function serveTunnel(
  connection: Connection,
  streamId: string,
  serve: (tunnel: Tunnel) => Promise<void>,
): Promise<void> {
  const send = (frame: StreamFrame) => connection.send(encodeFrame(frame))
  try {
    send({ kind: 'open', streamId })
    const tunnel = new Tunnel({ send, close: () => connection.close() })
    connection.listen({
      onMessage: (bytes) => {
        const frame = parse(bytes)
        if (frame) tunnel.receive(frame)
        else connection.close()
      },
      onClose: () => tunnel.lost(),
    })
    await serve(tunnel)
  } catch (error) {
    sendError(connection, error)
    connection.close()
  }
}

/**
 * Copies data in both directions. One direction may end while the other continues; if one connection is closed, the other is closed too.
 */
export async function spliced(one: Duplex, other: Duplex, signal?: AbortSignal): Promise<void> {
  const drop = () => {
    one.destroy()
    other.destroy()
  }
  signal?.addEventListener('abort', drop, { once: true })
  try {
    await Promise.allSettled([pipeline(one, other), pipeline(other, one)])
  } finally {
    signal?.removeEventListener('abort', drop)
  }
}

function sendError(connection: Connection, error: unknown): void {
  try {
    connection.send(
      encodeFrame({ kind: 'error', code: errorCode(error) ?? 'STREAM_FAILED', message: errorMessage(error) }),
    )
  } catch {
    // The connection is already closed, so the manager knows that the stream has ended.
  }
}

function parse(bytes: Uint8Array): StreamFrame | undefined {
  try {
    return decodeFrame(bytes)
  } catch {
    return undefined
  }
}
