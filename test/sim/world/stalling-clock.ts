// The clock of a machine that can stand still, as a virtual machine does for a snapshot. Time goes on meanwhile, and the timers that were
// due fire when the machine continues.

import type { Clock, Timer } from '../../../src/lib/time/clock.ts'

export class StallingClock implements Clock {
  readonly #clock: Clock
  /** how far the wall clock is wrong */
  aheadMs = 0
  /** undefined while the machine runs */
  #due: (() => void)[] | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isStalled(): boolean {
    return this.#due !== undefined
  }

  nowMs(): number {
    return this.#clock.nowMs()
  }

  wallMs(): number {
    return this.#clock.wallMs() + this.aheadMs
  }

  setTimer(delayMs: number, fire: () => void): Timer {
    const attempt = (): void => {
      if (this.#due) this.#due.push(attempt)
      else if (!isCancelled) fire()
    }
    let isCancelled = false
    const timer = this.#clock.setTimer(delayMs, attempt)
    return {
      cancel: () => {
        isCancelled = true
        timer.cancel()
      },
    }
  }

  stall(): void {
    this.#due ??= []
  }

  resume(): void {
    const due = this.#due ?? []
    this.#due = undefined
    for (const attempt of due) this.#clock.setTimer(0, attempt)
  }
}
