// One end of a link. TLS delivers pieces of 16 KiB, and a reading program would be woken for each piece. So this stream merges all data
// that arrives in one turn of the event loop, and merges writes too.

import { Duplex } from 'node:stream'
import { type Flow, LINK_BROKEN } from '../../api/links/commands.ts'
import { CodedError } from '../../lib/errors.ts'
import { BufferCollector } from '../../lib/process/buffer-collector.ts'
import type { Clock } from '../../lib/time/clock.ts'

const CHUNK_BYTES = 256 * 1024

type Done = (error?: Error | null) => void

export class LinkStream extends Duplex {
  readonly #socket: Duplex
  readonly #clock: Clock
  readonly #garbage = new BufferCollector()
  #arrived: Buffer[] = []
  #arrivedBytes = 0
  #sentBytes = 0
  #receivedBytes = 0

  constructor(socket: Duplex, clock: Clock) {
    super({ allowHalfOpen: true, highWaterMark: CHUNK_BYTES })
    this.#socket = socket
    this.#clock = clock
    this.on('error', () => {}) // whoever needs the error finds it in `errored`
    socket.on('error', ({ message }) => this.destroy(new CodedError(LINK_BROKEN, message)))
    socket.on('data', (chunk: Buffer) => this.#gather(chunk))
    socket.on('end', () => {
      this.#receivedBytes++
      this.#pass()
      this.push(null)
    })
  }

  get flow(): Flow {
    return { sentBytes: this.#sentBytes, receivedBytes: this.#receivedBytes, isDrained: !this.#socket.isPaused() }
  }

  override _read(): void {
    this.#socket.resume()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: Done): void {
    this._writev([{ chunk }], done)
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: Done): void {
    const data = this.#joined(chunks.map(({ chunk }) => chunk))
    this.#sentBytes += data.length
    // A failure is reported by the socket's `error` event.
    this.#socket.write(data, (error) => error || done())
  }

  override _final(done: Done): void {
    this.#sentBytes++
    this.#socket.end()
    done()
  }

  override _destroy(error: Error | null, done: Done): void {
    this.#socket.destroy()
    done(error)
  }

  #gather(chunk: Buffer): void {
    this.#receivedBytes += chunk.length
    this.#arrivedBytes += chunk.length
    if (this.#arrived.push(chunk) === 1) this.#clock.setTimer(0, () => this.#pass())
    if (this.#arrivedBytes >= CHUNK_BYTES) this.#pass()
  }

  #pass(): void {
    if (this.#arrivedBytes === 0) return
    const data = this.#joined(this.#arrived)
    this.#arrived = []
    this.#arrivedBytes = 0
    if (!this.push(data)) this.#socket.pause()
  }

  #joined(chunks: readonly Buffer[]): Buffer {
    const data = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)
    this.#garbage.count(chunks.length === 1 ? data.length : 2 * data.length)
    return data
  }
}
