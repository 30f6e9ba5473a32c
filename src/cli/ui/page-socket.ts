// One WebSocket of the page, with backpressure in both directions. All three kinds of streams use it.

import { on } from 'node:events'
import type { WebSocket } from 'ws'
import type { StreamEnd, StreamStart } from '../../api/page/protocol.ts'

/** With more unread messages than this, the socket is not read any further. */
const QUEUED_MESSAGES = 16

export class PageSocket {
  readonly #socket: WebSocket
  readonly #closed = new AbortController()
  readonly #messages: AsyncIterator<unknown[]>

  constructor(socket: WebSocket) {
    this.#socket = socket
    // Errors are ignored: an error closes the socket, so it cannot be reported to the page.
    socket.on('error', () => {}).once('close', () => this.#closed.abort())
    this.#messages = on(socket, 'message', { close: ['close'], highWaterMark: QUEUED_MESSAGES })
  }

  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /** @returns the next message: a string for a text message, a Buffer for a binary one; undefined after the last message */
  async receive(): Promise<string | Buffer | undefined> {
    const next = await this.#messages.next().catch(() => undefined)
    if (!next || next.done) return undefined
    const [data, isBinary] = next.value as [Buffer, boolean]
    return isBinary ? data : data.toString()
  }

  start(start: StreamStart): void {
    this.#socket.send(JSON.stringify(start), () => {})
  }

  /** Resolves when the system has taken the bytes, or the socket has closed. */
  send(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve) => this.#socket.send(bytes, { binary: true }, () => resolve()))
  }

  end(end: StreamEnd): void {
    this.#socket.send(JSON.stringify(end), () => {})
    this.#socket.close()
  }
}
