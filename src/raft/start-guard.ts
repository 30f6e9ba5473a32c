// Delays the vote of a member that has just started. Its machine may have been reverted to a VM snapshot, which its disk cannot reveal. It
// has then forgotten votes and entries, and could elect a second leader in a term, or a leader that lacks committed entries.
//
// The other members still have that information. A leader reports what this member has acknowledged, and each member without a leader
// reports its term and last log entry in a pre-vote. So this member waits for them, and supports no candidate that is behind any of them.
// The wait is bounded, because a majority must be able to start without the rest.

import type { CoreContext } from './context.ts'
import type { RaftId } from './types.ts'

/** How far a member has got: its term, and the index and term of its last log entry. */
export interface MemberPosition {
  readonly term: number
  readonly lastIndex: number
  readonly lastTerm: number
}

export class StartGuard {
  readonly #context: CoreContext
  /** The first MemberPosition that each member reported. Later ones are ignored: a term that began after this member's start is not forgotten. */
  readonly #heard = new Map<RaftId, MemberPosition>()
  #elapsed = 0

  constructor(context: CoreContext) {
    this.#context = context
  }

  tick(): void {
    this.#elapsed++
  }

  /** Ends the wait. Call this when this member leads, or has all entries that a leader has committed. */
  end(): void {
    this.#elapsed = Infinity
  }

  heard(member: RaftId, position: MemberPosition): void {
    if (this.#isActive && !this.#heard.has(member)) this.#heard.set(member, position)
  }

  /**
   * Whether this member may vote for the candidate.
   * @param candidate the candidate's last entry, and the term that it wants to lead
   */
  allows(candidate: MemberPosition): boolean {
    if (!this.#isActive) return true
    const { id, limits, membership } = this.#context
    const hasHeardAll = membership.voters().every((voter) => voter === id || this.#heard.has(voter))
    if (!hasHeardAll && this.#elapsed < limits.startWaitTicks) return false
    return [...this.#heard.values()].every((other) => candidate.term > other.term && !endsBefore(candidate, other))
  }

  /**
   * The guard stays active for twice `startWaitTicks`, which gives the most up-to-date member time to win an election. It must end
   * eventually, because that member may have stopped.
   */
  get #isActive(): boolean {
    return this.#elapsed < 2 * this.#context.limits.startWaitTicks
  }
}

function endsBefore(a: MemberPosition, b: MemberPosition): boolean {
  return a.lastTerm < b.lastTerm || (a.lastTerm === b.lastTerm && a.lastIndex < b.lastIndex)
}
