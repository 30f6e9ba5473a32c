// A clock that stops while its process is stalled: under SIGSTOP, in swap, or in a paused virtual machine. A stalled process cannot receive
// messages, so the stall must not count against the nodes that it waits for. The clock detects a stall when its own timer is late.

import { type Clock, type Timer, untilMultipleMs } from './clock.ts'

export interface Stall {
  /** wall time at which the process ran again */
  readonly endMs: number
  readonly durationMs: number
}

/**
 * The intervals between stall checks in milliseconds, which is also how much of a stall may go unnoticed. Managers decide whether nodes are
 * down, so they check often. In other processes, frequent checks would be most of the idle CPU use.
 */
export const LOOKS = { close: 500, relaxed: 2_000 } as const
/** A stall check may be this late without counting as a stall, so that time still advances in a process whose timers are always late. */
const COUNTED_DELAY_MS = 250
const LISTED_DELAY_MS = 500
const MAX_LISTED_STALLS = 100

/** `nowMs` and timers leave out stalls; `wallMs` is the machine's. Stalls are noticed only while a timer is pending. */
export class AwakeClock implements Clock {
  readonly real: Clock
  #lookMs: number
  #stalledMs = 0
  #stalls: readonly Stall[] = []
  #lookedMs = 0
  #lookedWallMs = 0
  #pending = 0
  #nextLook: Timer | undefined

  /**
   * Wraps `clock` in an AwakeClock. If it is one already, it is returned itself, so that a process shares one instance. That instance then
   * checks for stalls at its own interval or at `lookMs`, whichever is shorter.
   */
  static of(clock: Clock, lookMs: number = LOOKS.close): AwakeClock {
    if (!(clock instanceof AwakeClock)) return new AwakeClock(clock, lookMs)
    if (lookMs < clock.#lookMs) clock.#shortenCheckInterval(lookMs)
    return clock
  }

  private constructor(real: Clock, lookMs: number) {
    this.real = real
    this.#lookMs = lookMs
  }

  /**
   * The most recent stalls of a second or more, oldest first. Jumps of the wall clock are included, because the monotonic clock does not
   * advance while a machine is suspended.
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
    if (this.#pending++ === 0) this.#startChecks()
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

  #shortenCheckInterval(lookMs: number): void {
    this.nowMs()
    this.#lookMs = lookMs
    this.#nextLook?.cancel()
    if (this.#pending > 0) this.#startChecks()
  }

  #startChecks(): void {
    this.#lookedMs = this.real.nowMs()
    this.#lookedWallMs = this.real.wallMs()
    const again = (): void => {
      this.#nextLook = this.real.setTimer(untilMultipleMs(this.nowMs(), this.#lookMs), again)
    }
    again()
  }

  #look(realMs: number): void {
    const wallMs = this.real.wallMs()
    const gapMs = realMs - this.#lookedMs
    const durationMs = Math.max(gapMs, wallMs - this.#lookedWallMs)
    this.#lookedMs = realMs
    this.#lookedWallMs = wallMs
    this.#stalledMs += Math.max(0, gapMs - this.#lookMs - COUNTED_DELAY_MS)
    if (durationMs >= this.#lookMs + LISTED_DELAY_MS)
      this.#stalls = [...this.#stalls.slice(1 - MAX_LISTED_STALLS), { endMs: wallMs, durationMs }]
  }
}

/**
 * The underlying clock, which keeps running during stalls. Use it for time limits that must also expire during a stall, such as a lease.
 * Its timers do not trigger stall checks, so it also suits periodic work for which firing right after a stall does no harm.
 */
export function realClock(clock: Clock): Clock {
  return clock instanceof AwakeClock ? clock.real : clock
}
