// Keeps execs and swarmd's own pauses apart. The engine refuses an exec in a paused container, and hangs if a pause freezes one that is
// just starting. So an exec waits for the pause, and a pause waits briefly for the execs that are starting.

import { realClock } from '../../lib/time/awake-clock.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'

/** The engine answers a request to start an exec before it starts the process. */
const AFTER_ANSWER_MS = 500
const MAX_DELAY_MS = 2_000

export class PauseGate {
  readonly #clock: Clock
  /** the names of each pause's volumes, by the promise of its end */
  readonly #pauses = new Map<Promise<unknown>, readonly string[]>()
  readonly #starting = new Set<Promise<unknown>>()

  constructor(clock: Clock) {
    this.#clock = realClock(clock)
  }

  /** Runs `work`, which pauses the containers that write to these volumes. */
  async pause<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    const waited = new AbortController()
    const result = Promise.race([Promise.all(this.#starting), sleep(this.#clock, MAX_DELAY_MS, waited.signal)])
      .finally(() => waited.abort())
      .then(work)
    const ended = result.catch(() => {})
    this.#pauses.set(ended, names)
    try {
      return await result
    } finally {
      this.#pauses.delete(ended)
    }
  }

  /**
   * Runs `work`, which creates or starts an exec, when no pause concerns its container.
   * @param volumesOf the volumes that the container can write to; it is called only during a pause
   */
  async exec<T>(volumesOf: () => Promise<readonly string[]>, work: () => Promise<T>): Promise<T> {
    const own = this.#pauses.size > 0 ? await volumesOf() : []
    for (;;) {
      const [ended] = [...this.#pauses].find(([, names]) => names.some((name) => own.includes(name))) ?? []
      if (!ended) break
      await ended
    }
    const result = work()
    const started = result.then(
      () => sleep(this.#clock, AFTER_ANSWER_MS),
      () => {},
    )
    this.#starting.add(started)
    void started.then(() => this.#starting.delete(started))
    return result
  }
}
