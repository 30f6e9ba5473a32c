// Concurrent clients tend to split into two groups: one waits while the other's entry is committed. So the next entry waits briefly for the
// clients that were just answered, and then serves all of them. The journal of ext4 batches its syncs in the same way.

import type { Clock, Timer } from '../../lib/time/clock.ts'

/** Timers cannot be shorter, and if commits are faster than this, batching gains nothing. */
const MIN_WAIT_MS = 1
/** One slow commit must not delay the next entry by just as long. */
const MAX_WAIT_MS = 25

export interface CommittedEntry {
  /** number of clients' writes in the entry */
  readonly answered: number
  /** number of clients' writes that came too late for it */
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

  /** Waits at most as long as the commit took, which is what a separate entry for those clients would cost. A single client never waits. */
  expect({ answered, queued, commitMs }: CommittedEntry): void {
    if (answered === 0 || answered + queued < 2 || commitMs < MIN_WAIT_MS) return
    this.#stop()
    this.#missing = answered
    this.#timer = this.#clock.setTimer(Math.min(commitMs, MAX_WAIT_MS), () => {
      this.#stop()
      this.#onTimeout()
    })
  }

  /** Any client's write counts, because the proposer does not know who sends it. */
  arrived(): void {
    if (this.areAwaited && --this.#missing === 0) this.#stop()
  }

  #stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
