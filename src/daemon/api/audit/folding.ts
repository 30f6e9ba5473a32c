// Limits the number of audit records for refusals, failures and reads, because a client can cause any number of them. Within a period, the
// first record of each kind is stored at once. Repetitions are only counted, and become one record when the period ends.

import { type AuditRecord, isRead, UNKNOWN_USER } from '../../../api/cluster/audit.ts'

export const FOLD_MS = 60_000
/** Maximum number of distinct refusals and failures of one user in a period. Any further ones are counted in a single record. */
const MAX_REFUSALS = { user: 100, unknown: 5 } as const
/**
 * Maximum number of distinct records whose repetitions are counted, to bound the memory. Beyond this number, reads are recorded one by one,
 * and refusals are counted together for each user.
 */
const MAX_FOLDS = 2_000

interface Fold {
  last: AuditRecord
  count: number
}

export class Folding {
  readonly #folds = new Map<string, Fold>()
  readonly #refusals = new Map<string, number>()

  get isEmpty(): boolean {
    return this.#folds.size === 0
  }

  /** Returns true if the record was counted as a repetition. Otherwise the caller must store the record. */
  absorbs(record: AuditRecord): boolean {
    const isDone = record.Outcome === 'done'
    if (isDone && !isRead(record)) return false
    const key = JSON.stringify({ ...record, Time: undefined })
    if (this.#folds.has(key)) return this.#count(key, record)
    const hasRoom = this.#folds.size < MAX_FOLDS
    if (!isDone) {
      const who = record.User.startsWith('service:') ? 'service:' : record.User
      const refusals = this.#refusals.get(who) ?? 0
      const most = who === UNKNOWN_USER ? MAX_REFUSALS.unknown : MAX_REFUSALS.user
      if (refusals >= most || !hasRoom) return this.#count(`${record.Outcome} ${who}`, various(record))
      this.#refusals.set(who, refusals + 1)
    }
    if (hasRoom) this.#folds.set(key, { last: record, count: 0 })
    return false
  }

  /** Ends the period. @returns one record for each kind of request that was repeated */
  end(): readonly AuditRecord[] {
    const repeated = [...this.#folds.values()].filter(({ count }) => count > 0)
    this.#folds.clear()
    this.#refusals.clear()
    return repeated.map(({ last, count }) => ({ ...last, Count: count }))
  }

  #count(key: string, last: AuditRecord): true {
    this.#folds.set(key, { last, count: (this.#folds.get(key)?.count ?? 0) + 1 })
    return true
  }
}

function various({ Time, User, From, Node, Action, Outcome }: AuditRecord): AuditRecord {
  return { Time, User, From, Node, Action, Request: 'various', Objects: [], Outcome, Reason: 'too many to list' }
}
