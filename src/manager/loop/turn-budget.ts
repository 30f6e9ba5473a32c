// Shares the process's only thread among the leader's control loops, so that they never block Raft for long. A control loop waits for its
// turn, works while `hasTime` returns true, and then queues again behind the other loops.

import type { Clock } from '../../lib/time/clock.ts'

/**
 * Time for which all control loops together may work in one turn of Node.js's event loop. A single decision may exceed it by a few
 * milliseconds.
 */
const SLICE_MS = 8
/** While other work has priority, the loops may work for only one SLICE_MS in each period of this length. */
const YIELDING_MS = 150

export class TurnBudget {
  readonly #clock: Clock
  readonly #mustYield: () => boolean
  readonly #waiting: (() => void)[] = []
  #openedMs: number | undefined

  /** @param mustYield whether other work has priority now */
  constructor(clock: Clock, mustYield: () => boolean = () => false) {
    this.#clock = clock
    this.#mustYield = mustYield
  }

  /** Resolves when it is the caller's turn, in the order of the calls. The caller may then work until `hasTime` returns false. */
  async turn(): Promise<void> {
    if (this.#waiting.length === 0 && this.hasTime()) return
    await new Promise<void>((resolve) => this.#waiting.push(resolve))
  }

  hasTime(): boolean {
    if (this.#openedMs === undefined) {
      this.#openedMs = this.#clock.nowMs()
      this.#clock.setTimer(this.#mustYield() ? YIELDING_MS : 0, () => this.#next())
    }
    return this.#clock.nowMs() - this.#openedMs < SLICE_MS
  }

  #next(): void {
    this.#openedMs = undefined
    const granted = this.#waiting.shift()
    if (!granted) return
    this.hasTime()
    granted()
  }
}
