// The current term and this member's vote in it. Both must survive a crash, so that the member never votes twice in one
// term (Raft paper §5.1, §5.2).

import { assert } from '../lib/errors.ts'
import type { RaftId } from './types.ts'

export class Ballot {
  #term: number
  #vote: RaftId | ''

  constructor(term: number, vote: RaftId | '') {
    this.#term = term
    this.#vote = vote
  }

  get term(): number {
    return this.#term
  }
  get vote(): RaftId | '' {
    return this.#vote
  }

  /** Starts a later term, in which this member has not voted yet. */
  advance(term: number): void {
    assert(term > this.#term, `term ${term} after ${this.#term}`)
    this.#term = term
    this.#vote = ''
  }

  /** Records this member's vote in the current term. The caller has checked that the safety rules allow the vote. */
  cast(candidate: RaftId): void {
    this.#vote = candidate
  }
}
