// Turns time into the core's ticks. A leader that has been idle for a while "rests": it gets the ticks of half an election timeout at once,
// so it wakes up and sends heartbeats less often. Any work ends the rest, because a busy process may stall and be late with a heartbeat.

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
    // The leader rests only if the timer will run for nearly `restTicks` ticks. Otherwise the core's ticks would run ahead of real time.
    this.#isResting = mayRest && restMs > (restTicks - 1) * tickMs
    const count = this.#isResting ? restTicks : 1
    this.#timer = clock.setTimer(this.#isResting ? restMs : tickMs, () => {
      this.#ticksWithoutWork += count
      this.start()
      onTicks(count)
    })
  }

  /** Ends the leader's rest. Call this for each entry, read and leadership transfer, and when the role changes. */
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
