// A clock that stands still while its process does: under SIGSTOP, in swap, or in a paused virtual machine. A process that did not run
// could hear nobody, so that time must not count towards a deadline for others. The clock notices a stall because its own timer is late.

import type { Clock, Timer } from './clock.ts'

export interface Stall {
  /** wall time at which the process ran again */
  readonly endMs: number
  readonly durationMs: number
}

const LOOK_MS = 250
/** At most this much of a gap between two looks counts, so that time still passes for a process that is always late. */
const COUNTED_GAP_MS = 500
const LISTED_STALL_MS = 1_000
const MAX_LISTED_STALLS = 100

/** `nowMs` and timers leave out stalls; `wallMs` is the machine's. Stalls are noticed only while a timer is pending. */
export class AwakeClock implements Clock {
  readonly real: Clock
  #stalledMs = 0
  #stalls: readonly Stall[] = []
  #lookedMs = 0
  #lookedWallMs = 0
  #pending = 0
  #nextLook: Timer | undefined

  /** Returns `clock` itself if it is an AwakeClock, so that the parts of a process share one. */
  static of(clock: Clock): AwakeClock {
    return clock instanceof AwakeClock ? clock : new AwakeClock(clock)
  }

  private constructor(real: Clock) {
    this.real = real
  }

  /**
   * The last stalls of a second or more, oldest first. A jump of the wall clock alone is among them, because the monotonic clock
   * of a suspended machine stands still by itself.
   */
  get stalls(): readonly Stall[] {
    this.nowMs()
    return this.#stalls
  }

  nowMs(): number {
    const realMs = this.real.nowMs()
    if (this.#pending > 0) this.#look(realMs)
    return realMs - this.#stalledMs
  }

  wallMs(): number {
    return this.real.wallMs()
  }

  setTimer(delayMs: number, fire: () => void): Timer {
    if (delayMs <= 0) return this.real.setTimer(delayMs, fire)
    if (this.#pending++ === 0) this.#beginLooking()
    const dueMs = this.nowMs() + delayMs
    let timer: Timer | undefined
    const wait = (leftMs: number): void => {
      const stalledMs = this.#stalledMs
      timer = this.real.setTimer(leftMs, () => {
        const nowMs = this.nowMs()
        if (this.#stalledMs > stalledMs && nowMs < dueMs) return wait(dueMs - nowMs)
        cancel()
        fire()
      })
    }
    const cancel = (): void => {
      if (!timer) return
      timer.cancel()
      timer = undefined
      if (--this.#pending === 0) this.#nextLook?.cancel()
    }
    wait(delayMs)
    return { cancel }
  }

  #beginLooking(): void {
    this.#lookedMs = this.real.nowMs()
    this.#lookedWallMs = this.real.wallMs()
    const again = (): void => {
      this.nowMs()
      this.#nextLook = this.real.setTimer(LOOK_MS, again)
    }
    again()
  }

  #look(realMs: number): void {
    const wallMs = this.real.wallMs()
    const gapMs = realMs - this.#lookedMs
    const durationMs = Math.max(gapMs, wallMs - this.#lookedWallMs)
    this.#lookedMs = realMs
    this.#lookedWallMs = wallMs
    this.#stalledMs += Math.max(0, gapMs - COUNTED_GAP_MS)
    if (durationMs >= LISTED_STALL_MS)
      this.#stalls = [...this.#stalls.slice(1 - MAX_LISTED_STALLS), { endMs: wallMs, durationMs }]
  }
}

/** The clock for limits that protect others from this process, such as a lease: there its stalls count. */
export function realClock(clock: Clock): Clock {
  return clock instanceof AwakeClock ? clock.real : clock
}
