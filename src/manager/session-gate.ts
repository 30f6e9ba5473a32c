// Decides on workers that look for the leader, before their TLS handshake costs either side much. A follower turns them away. During an
// election they wait, so that they neither slow it down nor come back too early. The leader lets in a few in each turn of the event loop,
// so that Raft and the open sessions get their turns too.

import type { Clock, Timer } from '../lib/time/clock.ts'

/**
 * `undecided`: this manager knows no leader, or has won and still applies the log. `busy`: it leads, but many admitted workers still wait
 * for their session.
 */
export type Standing = 'leads' | 'busy' | 'follows' | 'undecided'

/** An election that takes longer may never end on this side of a partition, so workers try other managers. */
const ELECTION_MS = 1_000
const LOOK_MS = 5
const WORKERS_PER_TURN = { least: 8, most: 64 } as const
/** Each admitted worker costs the leader about 3 ms. So workers get half of its time, however long its other work takes. */
const TURN_MS_PER_WORKER = 6
/** A worker that is connected already needs no handshake. */
const CALLS_PER_WORKER = 8

type Decided = (isAdmitted: boolean) => void

export class SessionGate {
  readonly #clock: Clock
  readonly #standing: () => Standing
  readonly #waiting: Decided[] = []
  readonly #calls: Decided[] = []
  #electionEndsMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined

  constructor(clock: Clock, standing: () => Standing) {
    this.#clock = clock
    this.#standing = standing
  }

  /** Call this when Raft's leader has changed or is lost. */
  leaderChanged(): void {
    this.#electionEndsMs = this.#clock.nowMs() + ELECTION_MS
  }

  /** Calls `decided` once, in the order of arrival, and never in this turn of the event loop. */
  ask(decided: Decided): void {
    this.#waiting.push(decided)
    this.#decideAfter(0)
  }

  /** Like `ask`, for the call on a standby connection. */
  askToCall(decided: Decided): void {
    this.#calls.push(decided)
    this.#decideAfter(0)
  }

  #decideAfter(delayMs: number): void {
    const askedMs = this.#clock.nowMs()
    this.#timer ??= this.#clock.setTimer(delayMs, () => {
      this.#timer = undefined
      const standing = this.#standing()
      const waits = standing === 'busy' || (standing === 'undecided' && this.#clock.nowMs() < this.#electionEndsMs)
      const share = (this.#clock.nowMs() - askedMs) / TURN_MS_PER_WORKER
      const count = Math.min(WORKERS_PER_TURN.most, Math.max(WORKERS_PER_TURN.least, share))
      const due = waits ? [] : [...this.#calls.splice(0, count * CALLS_PER_WORKER), ...this.#waiting.splice(0, count)]
      for (const decided of due) decided(standing === 'leads')
      if (this.#calls.length + this.#waiting.length > 0) this.#decideAfter(waits ? LOOK_MS : 0)
    })
  }
}
