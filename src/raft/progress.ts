// The leader's view of one follower, as a small state machine. All its transitions are in this file.
//
//   probe      one append at a time, until the follower's answer shows where the logs match
//   replicate  appends are sent without waiting for answers, up to a limit of unanswered appends
//   snapshot   the follower needs compacted entries: nothing is sent until its snapshot has arrived or failed

import { Inflights } from './inflights.ts'
import type { ProgressState } from './types.ts'

export interface ProgressOptions {
  readonly next: number
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
}

export class Progress {
  readonly #inflights: Inflights
  #state: ProgressState = 'probe'
  #match = 0
  #next: number
  #probePaused = false
  #pendingSnapshot = 0
  #sentCommit = 0
  #readContext = 0
  /** Set by every message of the follower and cleared by each check of the quorum. A new follower counts as active. */
  #recentlyActive = true
  /**
   * The value of `#recentlyActive` before the last quorum check cleared it. Without this value, every follower would look inactive right
   * after a check, until its next answer.
   */
  #activeBefore = false

  constructor(options: ProgressOptions) {
    this.#inflights = new Inflights(options.maxInflightMessages, options.maxInflightBytes)
    this.#next = options.next
  }

  get state(): ProgressState {
    return this.#state
  }
  get match(): number {
    return this.#match
  }
  get next(): number {
    return this.#next
  }
  /** the highest commit index in the messages that were sent to the follower */
  get sentCommit(): number {
    return this.#sentCommit
  }
  get readContext(): number {
    return this.#readContext
  }
  get recentlyActive(): boolean {
    return this.#recentlyActive || this.#activeBefore
  }

  /** true if no entries may be sent to the follower now */
  get paused(): boolean {
    if (this.#state === 'probe') return this.#probePaused
    return this.#state === 'snapshot' || this.#inflights.full
  }

  heard(): void {
    this.#recentlyActive = true
  }

  /** Returns whether the follower has answered since the last call. */
  takeRecentlyActive(): boolean {
    this.#activeBefore = this.#recentlyActive
    this.#recentlyActive = false
    return this.#activeBefore
  }

  /** Records that an append with `count` entries and this commit index was sent. */
  sent(count: number, sizeBytes: number, commit: number): void {
    this.#sentCommit = Math.max(this.#sentCommit, Math.min(commit, this.#next - 1 + count))
    if (this.#state === 'probe') {
      this.#probePaused = true
    } else if (count > 0) {
      this.#next += count
      this.#inflights.add(this.#next - 1, sizeBytes)
    }
  }

  /**
   * Records that a heartbeat with this commit index was sent. The follower's log already contains all entries up to it.
   */
  sentHeartbeat(commit: number): void {
    this.#sentCommit = Math.max(this.#sentCommit, commit)
  }

  sentSnapshot(index: number): void {
    this.#reset('snapshot')
    this.#pendingSnapshot = index
  }

  /**
   * The follower's log equals the leader's up to `index`. Returns true if the leader did not know this before.
   * @param firstIndex the first entry that is still in the leader's log
   */
  acknowledged(index: number, firstIndex: number): boolean {
    const news = index > this.#match
    this.#match = Math.max(this.#match, index)
    this.#next = Math.max(this.#next, index + 1)
    switch (this.#state) {
      case 'probe':
        // An answer that acknowledges nothing new may belong to an older append. It ends the probe only if it has the
        // probe's index.
        if (news || index === this.#next - 1) this.#replicate()
        break
      case 'snapshot':
        if (this.#match >= this.#pendingSnapshot || this.#match + 1 >= firstIndex) this.#replicate()
        break
      case 'replicate':
        this.#inflights.freeTo(index)
        break
    }
    return news
  }

  /**
   * The follower has refused an append, because its log differs from the leader's at index `rejected`. The logs may be
   * equal up to `hint`. Returns false if the refusal is outdated.
   */
  rejected(rejected: number, hint: number): boolean {
    switch (this.#state) {
      case 'snapshot':
        return false
      case 'replicate':
        if (rejected <= this.#match) return false
        this.#reset('probe')
        this.#next = this.#match + 1
        return true
      case 'probe':
        if (this.#next - 1 !== rejected) return false
        this.#next = Math.max(Math.min(rejected, hint + 1), this.#match + 1)
        this.#probePaused = false
        this.#sentCommit = Math.min(this.#sentCommit, this.#next - 1)
        return true
    }
  }

  /** The follower answered a heartbeat. The last probe may have been lost, so the leader may send another one. */
  heartbeatAnswered(readContext: number): void {
    this.#probePaused = false
    this.#readContext = Math.max(this.#readContext, readContext)
  }

  /** Call this when a message to the follower was lost. The leader must then find out again which entries the follower has. */
  unreachable(): void {
    if (this.#state !== 'replicate') return
    this.#reset('probe')
    this.#next = this.#match + 1
  }

  /**
   * The transfer of a snapshot has ended. The next append waits until the follower acknowledges the snapshot or answers
   * a heartbeat.
   */
  snapshotEnded(ok: boolean): void {
    if (this.#state !== 'snapshot') return
    const pending = this.#pendingSnapshot
    this.#reset('probe')
    this.#next = Math.max(this.#match, ok ? pending : 0) + 1
    this.#probePaused = true
  }

  #replicate(): void {
    this.#reset('replicate')
    this.#next = this.#match + 1
  }

  #reset(state: ProgressState): void {
    this.#state = state
    this.#probePaused = false
    this.#pendingSnapshot = 0
    this.#sentCommit = Math.min(this.#sentCommit, this.#match)
    this.#inflights.clear()
  }
}
