// Stands for Raft in small clusters: one store, and a leader that may change at any moment.

import type { BackupState } from '../../../src/api/kinds/backup-archive.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { decodeEntry, encodeEntry, encodeTransaction } from '../../../src/manager/store/entry.ts'
import type { Store } from '../../../src/manager/store/store.ts'
import type { Proposer, Transaction } from '../../../src/manager/store/types.ts'
import type { VirtualClock } from '../../sim/world/virtual-clock.ts'

const ENTRY_MS = 2

/** Commits after ENTRY_MS, in order. The open proposals of a replaced leader are lost or applied, as the seed decides. */
export class SmallLog implements Proposer {
  readonly store: Store
  readonly #clock: VirtualClock
  readonly #random: SeededRandom
  #term = 0
  #index = 0
  refused = 0
  /** while set, proposals fail with this error */
  failure: CodedError | undefined

  constructor(store: Store, clock: VirtualClock, random: SeededRandom) {
    this.store = store
    this.#clock = clock
    this.#random = random
  }

  /** Goes on from the state of a restored cluster. */
  restore({ index, objects }: BackupState): void {
    this.#index = index
    this.store.restore(index, objects)
  }

  newTerm(): void {
    this.#term++
  }

  propose(transaction: Transaction): Promise<number> {
    const term = this.#term
    const bytes = encodeTransaction(transaction)
    return new Promise((resolve, reject) => {
      this.#clock.setTimer(ENTRY_MS, () => {
        if (this.failure) {
          reject(this.failure)
          return
        }
        const dethroned = term !== this.#term
        if (dethroned && this.#random.below(2) === 0) {
          reject(new CodedError('PROPOSAL_UNKNOWN', 'the leader changed'))
          return
        }
        const index = ++this.#index
        const entry = decodeEntry(encodeEntry(this.#clock.wallMs(), undefined, [bytes]))
        const result = this.store.apply(index, entry.wallMs, entry.transactions)[0]!
        if (dethroned) reject(new CodedError('PROPOSAL_UNKNOWN', 'the leader changed'))
        else if (result.kind === 'applied') resolve(index)
        else {
          this.refused++
          reject(new CodedError(result.code, result.message, { retryable: result.code === 'OUT_OF_SEQUENCE' }))
        }
      })
    })
  }
}
