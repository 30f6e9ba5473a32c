// DNS over TCP (RFC 7766), where two bytes with the length precede each message. Answers the queries on a container's connection in
// parallel, and limits the connection's idle time and the number of unanswered queries.

import type { Socket } from 'node:net'
import type { Clock, Timer } from '../../lib/time/clock.ts'

/** A connection is closed after this time without a complete query. */
const IDLE_MS = 10_000
/** At this number of unanswered queries, the server stops reading from the connection until some are answered. */
const PENDING_MAX = 64

export interface TcpSessionOptions {
  readonly socket: Socket
  readonly clock: Clock
  /** Returns the answer to a query; `undefined`: no answer is sent. */
  readonly answer: (message: Buffer) => Buffer | undefined | Promise<Buffer | undefined>
}

export function serveTcp({ socket, clock, answer }: TcpSessionOptions): void {
  const frames = new FrameReader()
  let pending = 0
  let ended = false
  let idle: Timer | undefined
  const restart = () => {
    idle?.cancel()
    idle = clock.setTimer(IDLE_MS, () => socket.destroy())
  }
  const settle = (reply: Buffer | undefined) => {
    pending--
    if (socket.destroyed) return
    if (reply) socket.write(frame(reply))
    if (ended && pending === 0) socket.end()
    else if (pending < PENDING_MAX && socket.writableLength < 0x10000) socket.resume()
  }
  restart()
  socket.on('data', (bytes) => {
    const messages = frames.push(bytes)
    if (messages.length > 0) restart()
    pending += messages.length
    for (const message of messages) {
      const reply = answer(message)
      if (reply instanceof Promise) void reply.then(settle)
      else settle(reply)
    }
    if (pending >= PENDING_MAX || socket.writableLength >= 0x10000) socket.pause()
  })
  socket.on('drain', () => {
    if (pending < PENDING_MAX) socket.resume()
  })
  socket.on('end', () => {
    ended = true
    if (pending === 0) socket.end()
  })
  socket.on('error', () => socket.destroy())
  socket.on('close', () => idle?.cancel())
}

const LENGTH_BYTES = 2

/** Splits a stream into messages. Buffers at most one incomplete message, which has at most 64 KiB. */
export class FrameReader {
  #rest: Buffer = Buffer.alloc(0)

  /** Adds received bytes, and returns the messages that are now complete. */
  push(bytes: Buffer): readonly Buffer[] {
    let rest = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes])
    const messages: Buffer[] = []
    while (rest.length >= LENGTH_BYTES) {
      const end = LENGTH_BYTES + rest.readUInt16BE(0)
      if (rest.length < end) break
      messages.push(rest.subarray(LENGTH_BYTES, end))
      rest = rest.subarray(end)
    }
    this.#rest = rest
    return messages
  }
}

export function frame(message: Buffer): Buffer {
  const out = Buffer.allocUnsafe(LENGTH_BYTES + message.length)
  out.writeUInt16BE(message.length, 0)
  message.copy(out, LENGTH_BYTES)
  return out
}
