// Tells for how long the wall clock has run without being set. A date that is older than that may come from another time scale: after a
// start, and after a step of the clock, nobody knows which of the two was right.

import { realClock } from './awake-clock.ts'
import type { Clock } from './clock.ts'

/** The tolerated difference between two clocks, and the largest step of one that goes unnoticed. */
export const CLOCKS_DIFFER_MS = 10_000
/** A clock that has run for this long is believed: somebody would have corrected it. */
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

  /** The wall time of this object's creation, or of the call that has noticed the last step. */
  sinceWallMs(): number {
    this.#look()
    return Math.round(this.#sinceMs + this.#offsetMs)
  }

  /** Whether something may be deleted because its date is `ageMs` old. */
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
