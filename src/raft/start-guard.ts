// Holds back the vote of a member that has just started. Its machine may have been set back to a snapshot, and nothing on its disk shows
// that. It has then forgotten votes and entries, and could elect a second leader of a term, or one that lacks committed entries.
//
// The other members remember. A leader tells what this member has acknowledged, and each member without a leader tells its term and the end
// of its log in a pre-vote. So this member waits for them, and supports no candidate that is behind any of them. The wait is bounded,
// because a majority must be able to start without the rest.

import type { CoreContext } from './context.ts'
import type { RaftId } from './types.ts'

/** A term, and the last entry of a member's log. */
export interface Standing {
  readonly term: number
  readonly lastIndex: number
  readonly lastTerm: number
}

export class StartGuard {
  readonly #context: CoreContext
  /** what each member has said first; later terms have begun after this member's start */
  readonly #heard = new Map<RaftId, Standing>()
  #elapsed = 0

  constructor(context: CoreContext) {
    this.#context = context
  }

  tick(): void {
    this.#elapsed++
  }

  /** Call this when this member leads, or has all that a leader has committed. */
  end(): void {
    this.#elapsed = Infinity
  }

  heard(member: RaftId, standing: Standing): void {
    if (this.#isActive && !this.#heard.has(member)) this.#heard.set(member, standing)
  }

  /** @param candidate with the term that it wants to lead */
  allows(candidate: Standing): boolean {
    if (!this.#isActive) return true
    const { id, limits, membership } = this.#context
    const hasHeardAll = membership.voters().every((voter) => voter === id || this.#heard.has(voter))
    if (!hasHeardAll && this.#elapsed < limits.startWaitTicks) return false
    return [...this.#heard.values()].every((other) => candidate.term > other.term && !endsBefore(candidate, other))
  }

  /** After the wait, the best member that was heard gets as long again to win. It may have stopped since. */
  get #isActive(): boolean {
    return this.#elapsed < 2 * this.#context.limits.startWaitTicks
  }
}

function endsBefore(a: Standing, b: Standing): boolean {
  return a.lastTerm < b.lastTerm || (a.lastTerm === b.lastTerm && a.lastIndex < b.lastIndex)
}
