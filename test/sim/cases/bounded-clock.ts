// The clock of a case. It ends a livelock by the count of timers, so that a seed fails in the same way on every machine.

import type { Timer } from '../../../src/lib/time/clock.ts'
import { VirtualClock } from '../world/virtual-clock.ts'

/** Several times what the busiest cases need. Heartbeats are timers too, so `inAll` also limits the virtual time. */
const MOST_TIMERS = { inOneSecond: 4_000, inAll: 300_000 } as const

export class BoundedClock extends VirtualClock {
  readonly #onLivelock: (text: string) => void
  #inAll = 0
  #second = 0
  #inThisSecond = 0
  #hasEnded = false

  /** @param onLivelock called once. Timers that are set from then on never fire, so the cluster comes to rest. */
  constructor(onLivelock: (text: string) => void) {
    super()
    this.#onLivelock = onLivelock
  }

  override setTimer(delayMs: number, fire: () => void): Timer {
    if (!this.#hasEnded) this.#count()
    return super.setTimer(this.#hasEnded ? Infinity : delayMs, fire)
  }

  #count(): void {
    const second = Math.floor(this.nowMs() / 1_000)
    this.#inThisSecond = second === this.#second ? this.#inThisSecond + 1 : 1
    this.#second = second
    const isRacing = this.#inThisSecond > MOST_TIMERS.inOneSecond
    this.#hasEnded = isRacing || ++this.#inAll > MOST_TIMERS.inAll
    if (!this.#hasEnded) return
    const limit = isRacing ? `${MOST_TIMERS.inOneSecond} timers in one second` : `${MOST_TIMERS.inAll} timers`
    this.#onLivelock(`the cluster does not come to rest: it has set more than ${limit}`)
  }
}
