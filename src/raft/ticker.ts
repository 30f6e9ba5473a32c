// Turns time into the core's ticks. A leader that has been idle for a while "rests": it gets half an election timeout of ticks at once, and
// so wakes up and sends heartbeats less often. Any work ends the rest, because a busy process may stall.

import { type Clock, type Timer, untilMultipleMs } from '../lib/time/clock.ts'

export interface TickerOptions {
  readonly clock: Clock
  readonly tickMs: number
  readonly electionTicks: number
  readonly isLeader: () => boolean
  readonly onTicks: (count: number) => void
}

const REST_AFTER_ELECTION_TIMEOUTS = 5

export class Ticker {
  readonly #options: TickerOptions
  #timer: Timer | undefined
  #ticksWithoutWork = 0
  #isResting = false

  constructor(options: TickerOptions) {
    this.#options = options
  }

  start(): void {
    const { clock, tickMs, electionTicks, isLeader, onTicks } = this.#options
    const restTicks = Math.floor(electionTicks / 2)
    const restMs = untilMultipleMs(clock.nowMs(), restTicks * tickMs)
    const mayRest = isLeader() && this.#ticksWithoutWork >= REST_AFTER_ELECTION_TIMEOUTS * electionTicks
    // Rests only for nearly the full period. A shorter rest would make the core's ticks run ahead of real time.
    this.#isResting = mayRest && restMs > (restTicks - 1) * tickMs
    const count = this.#isResting ? restTicks : 1
    this.#timer = clock.setTimer(this.#isResting ? restMs : tickMs, () => {
      this.#ticksWithoutWork += count
      this.start()
      onTicks(count)
    })
  }

  /** Call this for each entry, read and transfer, and when the role changes. */
  works(): void {
    this.#ticksWithoutWork = 0
    if (!this.#isResting) return
    this.stop()
    this.start()
  }

  stop(): void {
    this.#isResting = false
    this.#timer?.cancel()
  }
}
