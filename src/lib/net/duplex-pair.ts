// Creates two connected streams within this process. With them, the daemon connects to its own API. Pieces that are
// written while a stream is corked, such as the length, content and end of an HTTP chunk, arrive as one piece. A writer
// waits only if the reader is slow.

import { Duplex } from 'node:stream'

const AHEAD_BYTES = 256 * 1024

type Done = (error?: Error | null) => void
type OnBytes = (sizeBytes: number) => void

class End extends Duplex {
  #other: End | undefined
  #hasEnded = false
  /** callback of the other end's write, which waits until this end has read the data */
  #waiting: Done | undefined
  readonly #onBytes: OnBytes | undefined

  constructor(onBytes: OnBytes | undefined) {
    super({ allowHalfOpen: true, highWaterMark: AHEAD_BYTES })
    this.#onBytes = onBytes
  }

  join(other: End): void {
    this.#other = other
  }

  override _read(): void {
    const done = this.#waiting
    this.#waiting = undefined
    done?.()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: Done): void {
    if (chunk.length === 0 || !this.#other) done()
    else this.#other.#take(chunk, done)
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: Done): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), 'utf8', done)
  }

  override _final(done: Done): void {
    this.#end()
    done()
  }

  override _destroy(error: Error | null, done: Done): void {
    // The other end may have a write that waits until this end reads. This end no longer reads, so the write is
    // completed here.
    this._read()
    this.#end()
    done(error)
  }

  /** Ends the other end's input, as on a closed connection. Further calls do nothing. */
  #end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    if (this.#other && !this.#other.destroyed) this.#other.push(null)
  }

  #take(chunk: Buffer, done: Done): void {
    this.#onBytes?.(chunk.length)
    if (this.destroyed || this.push(chunk)) done()
    else this.#waiting = done
  }
}

/** Returns both ends of a connection. Each direction can end separately. If one end is destroyed, the other drops what is written to it. */
export function duplexPair(onBytes?: OnBytes): readonly [Duplex, Duplex] {
  const [one, other] = [new End(onBytes), new End(onBytes)]
  one.join(other)
  other.join(one)
  return [one, other]
}
