// A byte stream in both directions over the frames of a `/bulk` connection. Each side sends only as many bytes as the
// other side has allowed. So a slow reader makes the sender wait, instead of filling memory or delaying other streams.

import { Duplex } from 'node:stream'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { BufferCollector } from '../../lib/process/buffer-collector.ts'
import type { StreamFrame } from './dispatcher.ts'
import type { CommandNote } from './node-command.ts'

const FRAME_BYTES_MAX = 64 * 1024
/** Limit of unread data in one direction. Copying files needs a higher limit than logs (STREAM_CREDIT_BYTES). */
export const TUNNEL_CREDIT_BYTES = 1024 * 1024
/** Size of the stream's buffers. With Node's default of 16 KiB, files are copied at half the speed. */
const AHEAD_BYTES = 256 * 1024
/** The receiver sends `credit` only after it has read this many bytes. A `credit` after each read would double the messages. */
const GRANT_BYTES = TUNNEL_CREDIT_BYTES / 4
const SMALL_BYTES = 24 * 1024
const UNREAD_NOTES_MAX = 1_000

export interface TunnelConnection {
  /** @throws {CodedError} CONNECTION_CLOSED */
  send(frame: StreamFrame): void
  /** Frames that were already sent still arrive. */
  close(): void
}

/**
 * One end of the stream. A side can end its direction while the other continues to send. The constructor sends the first `credit`, so that
 * the other side can begin.
 */
export class Tunnel extends Duplex {
  readonly #connection: TunnelConnection
  readonly #notes: CommandNote[] = []
  readonly #garbage = new BufferCollector()
  #onNote: () => void = () => {}
  /** whether the other side's `end` frame has arrived; the reader may not have read all data yet */
  #hasAllData = false
  #isLost = false
  #creditBytes = 0
  /** bytes that were received since the last `credit` frame */
  #takenBytes = 0
  #waiting: { readonly rest: Buffer[]; readonly done: (error?: Error | null) => void } | undefined

  constructor(connection: TunnelConnection) {
    super({ allowHalfOpen: true, highWaterMark: AHEAD_BYTES })
    this.#connection = connection
    // An error can occur before the caller has added a listener, and would then end the process. Instead, the caller
    // finds the stream destroyed.
    this.on('error', () => {})
    this.#takenBytes = TUNNEL_CREDIT_BYTES
    this.#grant()
  }

  /** Whether the connection has ended. */
  get isLost(): boolean {
    return this.#isLost
  }

  /** Call this with each frame of the connection, in order. */
  receive(frame: StreamFrame): void {
    if (frame.kind === 'credit') {
      this.#creditBytes += frame.bytes
      this.#pump()
    } else if (frame.kind === 'data') {
      this.#takenBytes += frame.data.byteLength
      // The garbage is counted twice: TLS allocated the data in pieces, and the WebSocket allocated it again to join them.
      this.#garbage.count(2 * frame.data.byteLength)
      this.push(frame.data)
    } else if (frame.kind === 'note') {
      if (this.#notes.push(frame.note) > UNREAD_NOTES_MAX)
        this.destroy(new CodedError('MALFORMED', 'too many notes in a stream'))
      this.#onNote()
    } else if (frame.kind === 'end') {
      this.#hasAllData = true
      this.push(null)
    } else if (frame.kind === 'error') this.destroy(new CodedError(frame.code, frame.message))
  }

  sendNote(note: CommandNote): void {
    this.#try({ kind: 'note', note })
  }

  /**
   * Waits for the next note from the other side. Only one call may be pending at a time.
   * @throws {CodedError} STREAM_LOST, or the error that has closed the tunnel
   */
  async nextNote(): Promise<CommandNote> {
    while (this.#notes.length === 0) {
      if (this.destroyed || this.#isLost) throw this.errored ?? new CodedError('STREAM_LOST', 'the stream was closed')
      await new Promise<void>((resolve) => {
        this.#onNote = resolve
      })
    }
    return this.#notes.shift()!
  }

  /** Call this when the connection has ended. If both directions were complete, a slow reader still gets the rest. */
  lost(): void {
    this.#isLost = true
    if (this.#hasAllData && this.writableFinished) this.#onNote()
    else this.destroy(new CodedError('STREAM_LOST', 'the connection to the node was lost'))
  }

  override _read(): void {
    this.#grant()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#waiting = { rest: [chunk], done }
    this.#pump()
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: (error?: Error | null) => void): void {
    const all = chunks.map(({ chunk }) => chunk)
    // Small chunks are joined into one frame. For large chunks, the copy would cost more than it saves.
    this.#waiting = { rest: this.writableLength < all.length * SMALL_BYTES ? [Buffer.concat(all)] : all, done }
    this.#pump()
  }

  override _final(done: (error?: Error | null) => void): void {
    this.#try({ kind: 'end' })
    done()
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    const waiting = this.#waiting
    this.#waiting = undefined
    waiting?.done(error ?? new CodedError('STREAM_LOST', 'the stream was closed'))
    this.#connection.close()
    this.#onNote()
    done(error)
  }

  #grant(): void {
    if (this.#takenBytes < GRANT_BYTES) return
    const bytes = this.#takenBytes
    this.#takenBytes = 0
    this.#try({ kind: 'credit', bytes })
  }

  #pump(): void {
    const waiting = this.#waiting
    while (waiting && waiting.rest.length > 0 && this.#creditBytes > 0) {
      const chunk = waiting.rest.shift()!
      const data = chunk.subarray(0, Math.min(FRAME_BYTES_MAX, this.#creditBytes))
      if (data.length < chunk.length) waiting.rest.unshift(chunk.subarray(data.length))
      this.#creditBytes -= data.length
      this.#garbage.count(2 * data.length) // counted twice, because encoding the frame copies the data
      if (data.length > 0 && !this.#try({ kind: 'data', data })) return
    }
    if (!waiting || waiting.rest.length > 0) return
    this.#waiting = undefined
    waiting.done()
  }

  /**
   * Returns false if the connection is closed. The stream stays open until `lost` is called, so that frames that have
   * already arrived can still be read.
   */
  #try(frame: StreamFrame): boolean {
    try {
      this.#connection.send(frame)
      return true
    } catch (error) {
      if (errorCode(error) !== 'CONNECTION_CLOSED') throw error
      return false
    }
  }
}
