// Makes the writes of concurrent API clients share Raft entries. Such clients tend to split into two groups: one waits while the other's
// entry is committed. So the next entry waits briefly for the clients that were just answered, and then serves all of them. The journal of
// ext4 batches its syncs in the same way.

import type { Clock, Timer } from '../../lib/time/clock.ts'

/** After a commit that took less than this, the next entry does not wait: timers cannot be shorter, and batching would gain nothing. */
const MIN_WAIT_MS = 1
/** The longest wait, so that one slow commit does not delay the next entry by just as long. */
const MAX_WAIT_MS = 25

export interface CommittedEntry {
  /** number of clients' writes in the entry */
  readonly answered: number
  /** number of clients' writes that arrived too late for the entry, and wait for the next one */
  readonly queued: number
  readonly commitMs: number
}

export class ReturningClients {
  readonly #clock: Clock
  readonly #onTimeout: () => void
  #missing = 0
  #timer: Timer | undefined

  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock
    this.#onTimeout = onTimeout
  }

  get areAwaited(): boolean {
    return this.#timer !== undefined
  }

  /**
   * Starts to wait for the clients of a committed entry to write again. The wait lasts at most as long as the commit took, which is what a
   * separate entry for those clients would cost. There is no wait if only one client is writing.
   */
  expect({ answered, queued, commitMs }: CommittedEntry): void {
    if (answered === 0 || answered + queued < 2 || commitMs < MIN_WAIT_MS) return
    this.#stop()
    this.#missing = answered
    this.#timer = this.#clock.setTimer(Math.min(commitMs, MAX_WAIT_MS), () => {
      this.#stop()
      this.#onTimeout()
    })
  }

  /**
   * Call this for each write of a client. Any write counts as that of an awaited client, because the proposer cannot tell who has sent it.
   */
  arrived(): void {
    if (this.areAwaited && --this.#missing === 0) this.#stop()
  }

  #stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
