// Each read from a socket makes a new buffer outside of V8's heap. Node.js 24 answers their growth with collections of the whole heap, which took
// half of the processor time of a transfer. A collection of the young objects alone frees them too, for a small part of that cost.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** V8 lets a small heap grow by 8 MiB, and it learns only at the next collection what the last one has freed. */
const COLLECT_EVERY_BYTES = 3 * 1024 * 1024

type Collect = (options: { readonly type: 'minor' }) => void

export class BufferCollector {
  #bytes = 0
  #collect: Collect | undefined

  /** Call this for buffers that will soon be garbage. */
  count(sizeBytes: number): void {
    this.#bytes += sizeBytes
    if (this.#bytes < COLLECT_EVERY_BYTES) return
    this.#bytes = 0
    this.#collect ??= exposedCollector()
    this.#collect({ type: 'minor' })
  }
}

/** The flag takes effect only in a new context. */
function exposedCollector(): Collect {
  setFlagsFromString('--expose-gc')
  return runInNewContext('gc') as Collect
}
