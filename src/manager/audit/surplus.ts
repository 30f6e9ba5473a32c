// Decides which records to drop from a full audit log. Records are grouped by user and topic into shares, and the largest share loses its
// oldest records. So a user who floods the log only pushes out their own records, until their share is no larger than others.

import type { Audit } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'

/** A record's weight is its size in units of this many bytes, rounded up. So one limit bounds both the log's length and its size. */
const USUAL_BYTES = 512

function weightOf({ json }: Audit): number {
  return Math.ceil(json.length / USUAL_BYTES)
}

/** Compares records by the order in which they were committed. The records of one Raft entry are ordered by id. */
export function compareRecords(a: Audit, b: Audit): number {
  return a.meta.version - b.meta.version || compareText(a.id, b.id)
}

/** Tracks the total weight of each share incrementally, so that trimming need not read the whole log. */
export class Shares {
  readonly #weights = new Map<string, number>()
  #total = 0

  constructor(records: readonly Audit[]) {
    for (const record of records) this.add(record)
  }

  get total(): number {
    return this.#total
  }

  add(record: Audit): void {
    this.#change(shareOf(record), weightOf(record))
  }

  remove(record: Audit): void {
    this.#change(shareOf(record), -weightOf(record))
  }

  /**
   * @param records the whole log, oldest first
   * @returns the records to remove, so that the others weigh at most `limit`
   */
  surplus(records: readonly Audit[], limit: number): readonly Audit[] {
    const allowed = fairWeight([...this.#weights.values()], limit)
    const tooHeavy = new Map([...this.#weights].filter(([, weight]) => weight > allowed))
    const surplus: Audit[] = []
    for (const record of records) {
      if (tooHeavy.size === 0) break
      const share = shareOf(record)
      const weight = tooHeavy.get(share)
      if (weight === undefined) continue
      surplus.push(record)
      const left = weight - weightOf(record)
      if (left > allowed) tooHeavy.set(share, left)
      else tooHeavy.delete(share)
    }
    return surplus
  }

  #change(share: string, by: number): void {
    const weight = (this.#weights.get(share) ?? 0) + by
    if (weight > 0) this.#weights.set(share, weight)
    else this.#weights.delete(share)
    this.#total += by
  }
}

/** All services count as one user, because a deployer can create any number of services. */
function shareOf({ user, topic }: Audit): string {
  return `${topic} ${user.startsWith('service:') ? 'service:' : user}`
}

/** The highest cap on the weight of each share at which all shares together weigh at most `limit`. */
function fairWeight(weights: readonly number[], limit: number): number {
  let left = limit
  for (const [at, weight] of weights.toSorted((a, b) => a - b).entries()) {
    const each = Math.floor(left / (weights.length - at))
    if (weight > each) return each
    left -= weight
  }
  return Number.POSITIVE_INFINITY
}
