// Each socket read allocates a buffer outside V8's heap. Node.js 24 reacts to that growth with full garbage collections, which can take
// half of a transfer's CPU time. This class triggers minor collections instead, which free the buffers at a fraction of the cost.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * The bytes of garbage between two minor collections. Twice this amount must stay below 8 MiB: V8 lets a small heap grow by that much
 * before a full collection, and it accounts for freed buffers only one collection later.
 */
const COLLECT_EVERY_BYTES = 3 * 1024 * 1024

type Collect = (options: { readonly type: 'minor' }) => void

export class BufferCollector {
  #bytes = 0
  #collect: Collect | undefined

  /** Counts a buffer that will soon be garbage, and runs a minor collection after every COLLECT_EVERY_BYTES. */
  count(sizeBytes: number): void {
    this.#bytes += sizeBytes
    if (this.#bytes < COLLECT_EVERY_BYTES) return
    this.#bytes = 0
    this.#collect ??= exposedCollector()
    this.#collect({ type: 'minor' })
  }
}

/** Returns V8's function `gc`. It is taken from a new context, because `--expose-gc` has no effect on contexts that already exist. */
function exposedCollector(): Collect {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as Collect
  // The installed swarmctl saves its compiled code at its exit, and V8 refuses code that was saved under other flags.
  setFlagsFromString('--no-expose-gc')
  return collect
}
