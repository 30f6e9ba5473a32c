// Makes one look at a time, so that a file system that hangs holds only one of Node's four threads. The looks behind one that hangs must
// not wait for it, because their tasks would. So a child process, which holds no thread, tries their path, and they go on if it answers.

import { Mutex } from '../../lib/async/mutex.ts'
import { unlessAborted } from '../../lib/async/scope.ts'
import { runProgram } from '../../lib/process/program.ts'
import type { Clock } from '../../lib/time/clock.ts'

const STUCK_AFTER_MS = 500

export class LookQueue {
  readonly #clock: Clock
  readonly #main = new Mutex()
  readonly #bypass = new Mutex()
  /** the functions that send the waiting looks to the bypass */
  readonly #waiting = new Set<() => void>()
  #isStuck = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async run<T>(path: string, look: () => Promise<T>): Promise<T> {
    const done = this.#isStuck ? undefined : await this.#inTurn(look)
    if (done) return done.result
    const args = ['-H', path, '-maxdepth', '2', '-type', 'f', '-size', '+0', '-quit']
    // An error is an answer too.
    await runProgram('find', args, { isLong: true }).catch(() => {})
    return this.#bypass.run(look)
  }

  /** undefined if an earlier look has got stuck. */
  #inTurn<T>(look: () => Promise<T>): Promise<{ readonly result: T } | undefined> {
    const left = new AbortController()
    const leave = (): void => left.abort()
    this.#waiting.add(leave)
    const turn = this.#main.run(async () => {
      if (!this.#waiting.delete(leave)) return undefined
      const timer = this.#clock.setTimer(STUCK_AFTER_MS, () => this.#giveWay())
      try {
        return { result: await look() }
      } finally {
        timer.cancel()
        this.#isStuck = false
      }
    })
    return unlessAborted(turn, left.signal)
  }

  #giveWay(): void {
    this.#isStuck = true
    for (const leave of this.#waiting) leave()
    this.#waiting.clear()
  }
}
