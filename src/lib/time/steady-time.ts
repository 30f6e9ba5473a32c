// Tracks how long the wall clock has run without a jump. Older timestamps may not be comparable with the current time: after a process
// start or a clock jump, it is unknown whether the earlier or the current time is right.

import { realClock } from './awake-clock.ts'
import type { Clock } from './clock.ts'

/** The tolerated difference between two clocks, and the largest clock jump that is ignored. */
export const CLOCKS_DIFFER_MS = 10_000
/** A clock that has run this long without a jump is trusted, because somebody would have corrected it by now. */
const PROVEN_MS = 24 * 3_600_000

export class SteadyTime {
  readonly #clock: Clock
  #sinceMs: number
  #offsetMs: number

  constructor(clock: Clock) {
    this.#clock = realClock(clock)
    this.#sinceMs = this.#clock.nowMs()
    this.#offsetMs = this.#clock.wallMs() - this.#sinceMs
  }

  /** The wall time at which this object was created, or at which the last clock jump was detected. */
  sinceWallMs(): number {
    this.#look()
    return Math.round(this.#sinceMs + this.#offsetMs)
  }

  /** Whether the clock has run without a jump for long enough to trust that a timestamp is `ageMs` old, for example before a deletion. */
  provesAge(ageMs: number): boolean {
    return this.#look() - this.#sinceMs >= Math.min(ageMs, PROVEN_MS)
  }

  #look(): number {
    const nowMs = this.#clock.nowMs()
    const offsetMs = this.#clock.wallMs() - nowMs
    if (Math.abs(offsetMs - this.#offsetMs) > CLOCKS_DIFFER_MS) [this.#sinceMs, this.#offsetMs] = [nowMs, offsetMs]
    return nowMs
  }
}
