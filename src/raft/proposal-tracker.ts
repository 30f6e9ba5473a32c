// The open proposals of this node. A proposal succeeds when its own entry is applied. It fails when another entry is
// applied at its index, or when an entry of a later term is applied.

import { CodedError } from '../lib/errors.ts'
import type { ProposalResult } from './core-types.ts'
import type { RaftId, RefusalCode } from './types.ts'

interface Pending<Result> {
  readonly resolve: (result: Result) => void
  readonly reject: (error: CodedError) => void
  readonly deadlineMs: number
  /** The term in which this node must append the proposal itself, as leader. Undefined if any leader may append it. */
  readonly asLeaderIn: number | undefined
  /**
   * The term in which the proposal was appended; until that is known, the term in which it was sent. The proposal fails
   * when an entry of a later term is applied.
   */
  term: number
  index: number | undefined
}

export class ProposalTracker<Result> {
  readonly #pending = new Map<number, Pending<Result>>()
  readonly #byIndex = new Map<number, number>()
  /** term of the last applied entry */
  #appliedTerm = 0

  get size(): number {
    return this.#pending.size
  }

  add(
    requestId: number,
    proposal: { readonly term: number; readonly asLeaderIn: number | undefined; readonly deadlineMs: number },
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#pending.set(requestId, { resolve, reject, index: undefined, ...proposal })
    })
  }

  /** Processes the core's result for a proposal. */
  report(result: ProposalResult, leader: RaftId | undefined): void {
    const pending = this.#pending.get(result.requestId)
    if (!pending) return
    if (result.kind === 'refused') {
      // With these two codes, it is unknown whether the proposal was appended. So it stays open until its own entry or
      // an entry of a later term is applied, or until its deadline.
      const unsettled = result.code === 'RAFT_LEADER_CHANGED' || result.code === 'RAFT_NO_ANSWER'
      if (!unsettled || pending.asLeaderIn !== undefined)
        this.#reject(result.requestId, pending, refusal(result.code, leader))
      return
    }
    pending.index = result.index
    pending.term = result.term
    this.#byIndex.set(result.index, result.requestId)
    if (result.term < this.#appliedTerm) this.#reject(result.requestId, pending, dropped())
  }

  /**
   * Call this for each applied entry. Resolves the entry's proposal, and fails those that can no longer be applied.
   * @param requestId set if this node proposed the entry
   */
  applied(entry: { readonly index: number; readonly term: number }, requestId?: number, result?: Result): void {
    if (entry.term > this.#appliedTerm) this.#termBegins(entry.term, requestId)
    const expected = this.#byIndex.get(entry.index)
    if (expected !== undefined && expected !== requestId) {
      const pending = this.#pending.get(expected)
      if (pending) this.#reject(expected, pending, dropped())
    }
    if (requestId === undefined) return
    const pending = this.#pending.get(requestId)
    if (!pending) return
    this.#forget(requestId, pending)
    pending.resolve(result as Result)
  }

  /** The state machine has loaded a snapshot, so the results of entries up to `index` are unknown. */
  restored(index: number, term: number): void {
    for (const [requestId, pending] of this.#pending)
      if (pending.index === undefined ? pending.term < term : pending.index <= index)
        this.#reject(requestId, pending, unknown('its result is in a snapshot'))
    this.#appliedTerm = Math.max(this.#appliedTerm, term)
  }

  /** This node no longer leads. Ends the proposals that only this node could append. */
  leadershipLost(): void {
    for (const [requestId, pending] of this.#pending)
      if (pending.asLeaderIn !== undefined)
        this.#reject(requestId, pending, unknown('this manager is no longer the leader'))
  }

  expire(nowMs: number): void {
    for (const [requestId, pending] of this.#pending) {
      // The map is sorted by age, and all proposals have the same time limit, so no later one has expired.
      if (pending.deadlineMs > nowMs) return
      this.#reject(requestId, pending, unknown('no quorum of managers answered in time'))
    }
  }

  close(error: CodedError): void {
    for (const pending of this.#pending.values()) pending.reject(error)
    this.#pending.clear()
    this.#byIndex.clear()
  }

  /**
   * The first entry of a new term is applied. After it, the log has no entries of earlier terms. So proposals that were
   * appended in an earlier term and are not applied yet are lost.
   */
  #termBegins(term: number, requestId: number | undefined): void {
    this.#appliedTerm = term
    for (const [id, pending] of this.#pending) {
      if (id === requestId || pending.term >= term) continue
      // If the index is unknown, the leader never answered, and the proposal may still reach the new leader.
      this.#reject(id, pending, pending.index === undefined ? unknown('the leader changed') : dropped())
    }
  }

  #reject(requestId: number, pending: Pending<Result>, error: CodedError): void {
    this.#forget(requestId, pending)
    pending.reject(error)
  }

  #forget(requestId: number, pending: Pending<Result>): void {
    this.#pending.delete(requestId)
    if (pending.index !== undefined && this.#byIndex.get(pending.index) === requestId)
      this.#byIndex.delete(pending.index)
  }
}

/** The error for a proposal that was not applied and never will be. */
export function dropped(): CodedError {
  return new CodedError('PROPOSAL_DROPPED', 'the proposal was not applied: the leader changed', { retryable: true })
}

export function unknown(why: string): CodedError {
  return new CodedError('PROPOSAL_UNKNOWN', `it is unknown whether the proposal was or will be applied: ${why}`)
}

export function noLeader(): CodedError {
  return new CodedError(
    'NO_LEADER',
    'The swarm does not have a leader. It’s possible that too few managers are online.',
    { retryable: true },
  )
}

export function notLeader(leader: RaftId | undefined): CodedError {
  return new CodedError('NOT_LEADER', 'this manager is not the leader', {
    retryable: true,
    details: leader === undefined ? {} : { leader },
  })
}

/** Translates the core's refusals into errors for callers. */
export function refusal(code: RefusalCode, leader: RaftId | undefined): CodedError {
  switch (code) {
    case 'RAFT_NO_LEADER':
      return noLeader()
    case 'RAFT_NOT_LEADER':
    case 'RAFT_NOT_A_VOTER':
      return notLeader(leader)
    case 'RAFT_LEADER_CHANGED':
    case 'RAFT_NO_ANSWER':
      return unknown('the leader changed')
    case 'RAFT_BACKPRESSURE':
      return queueFull()
    case 'RAFT_TRANSFER':
      return new CodedError('PROPOSAL_DROPPED', 'the leader is handing leadership over to another manager', {
        retryable: true,
      })
    case 'RAFT_ENTRY_TOO_LARGE':
      return new CodedError('PROPOSAL_TOO_LARGE', 'the proposal is larger than the maximum size of an entry')
    case 'RAFT_CONF_PENDING':
      return new CodedError('MEMBERSHIP_CHANGE_PENDING', 'another membership change is in progress', {
        retryable: true,
      })
    case 'RAFT_CONF_INVALID':
      return new CodedError('MEMBERSHIP_CHANGE_INVALID', 'the membership change is not possible')
    default:
      // A leader of a newer version may send other codes. All of them mean that the proposal was refused.
      return new CodedError('PROPOSAL_DROPPED', `the leader refused the proposal: ${String(code)}`, { retryable: true })
  }
}

export function queueFull(): CodedError {
  return new CodedError('PROPOSAL_QUEUE_FULL', 'too many proposals are waiting', { retryable: true })
}
