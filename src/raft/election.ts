// Elections: when to campaign, how to count votes, and which candidate to vote for (Raft paper §5.2, §5.4.1). For
// pre-votes and for members that disturb a working leader, see the Raft dissertation, §9.6 and §4.2.3.

import type { CoreContext } from './context.ts'
import { type VoteResult, voteResult } from './quorum.ts'
import type { StartGuard } from './start-guard.ts'
import type { Message, RaftId } from './types.ts'

type VoteRequest = Extract<Message, { readonly kind: 'vote' }>

export class Election {
  readonly #context: CoreContext
  readonly #guard: StartGuard
  readonly #votes = new Map<RaftId, boolean>()
  /** ticks since the leader's last message, this member's last vote for another member, or the last `reset` */
  #elapsed = 0
  #timeoutTicks = 0

  constructor(context: CoreContext, guard: StartGuard) {
    this.#context = context
    this.#guard = guard
    this.reset()
  }

  /** Restarts the timeout with a new random length, which eventually breaks ties (Raft paper §5.2). */
  reset(): void {
    const { random, limits } = this.#context
    this.#elapsed = 0
    this.#timeoutTicks = limits.electionTicks + random.below(limits.electionTicks)
  }

  heardLeader(): void {
    this.#elapsed = 0
  }

  /** Returns whether to start a campaign. */
  tick(): boolean {
    this.#elapsed++
    if (this.#elapsed < this.#timeoutTicks) return false
    this.reset()
    return true
  }

  /** True if this member has heard from its leader so recently that it does not vote for another one. */
  get leaseHolds(): boolean {
    return this.#elapsed < this.#context.limits.electionTicks
  }

  /**
   * Asks all other voters for their votes. Before a real election, the caller has advanced the term and voted for
   * itself. A pre-vote only asks whether the others would vote in the next term.
   */
  ask(pre: boolean, transfer: boolean): void {
    this.#votes.clear()
    const { id, log, outbox, membership, ballot } = this.#context
    const body = { kind: 'vote', pre, lastIndex: log.lastIndex, lastTerm: log.lastTerm, transfer } as const
    for (const voter of membership.voters()) {
      if (voter === id) continue
      // A real vote request is sent only after the candidate's term and vote are durable. Otherwise the candidate could
      // forget them in a crash and ask again in the same term, with a different log.
      if (pre) outbox.send(voter, body, ballot.term + 1)
      else outbox.sendAfterPersist(voter, body)
    }
  }

  record(voter: RaftId, granted: boolean): VoteResult {
    if (!this.#votes.has(voter)) this.#votes.set(voter, granted)
    return voteResult(this.#context.membership.sets, this.#votes)
  }

  /** Counts a pre-vote. This member's own pre-vote counts only once the wait after its start is over (start-guard.ts). */
  recordPreVote(voter: RaftId, granted: boolean): VoteResult {
    const { id, ballot, log } = this.#context
    const own = { term: ballot.term, lastIndex: log.lastIndex, lastTerm: log.lastTerm }
    if (voter !== id) {
      // The voter would not grant the pre-vote if it were ahead. So tell the StartGuard that its term and log equal this member's.
      if (granted) this.#guard.heard(voter, own)
      this.record(voter, granted)
    }
    if (this.#guard.allows({ ...own, term: own.term + 1 })) this.record(id, true)
    return voteResult(this.#context.membership.sets, this.#votes)
  }

  /**
   * Answers a vote request for the current term, or a pre-vote for a later term.
   * @param leader the leader that this member follows in the current term; '' if it knows none
   */
  answer(request: VoteRequest, leader: RaftId | ''): void {
    const { ballot, log, outbox, rules } = this.#context
    const free = request.pre
      ? request.term > ballot.term
      : rules.mayVote(ballot.vote, request.from) && (leader === '' || leader === request.from)
    const { from, term, pre, lastIndex, lastTerm, transfer } = request
    this.#guard.heard(from, { term: pre ? term - 1 : term, lastIndex, lastTerm })
    // The target of a leadership transfer has the leader's whole log, so the StartGuard does not apply to it.
    if (!free || !log.isUpToDate(lastIndex, lastTerm) || !(transfer || this.#guard.allows(request))) {
      outbox.send(request.from, { kind: 'vote-reply', pre: request.pre, granted: false })
    } else if (request.pre) {
      outbox.send(request.from, { kind: 'vote-reply', pre: true, granted: true }, request.term)
    } else {
      ballot.cast(request.from)
      this.#elapsed = 0
      outbox.sendAfterPersist(request.from, { kind: 'vote-reply', pre: false, granted: true })
    }
  }
}
