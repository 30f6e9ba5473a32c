// Reads state from the managers for commands that wait, such as `service create`. Such a command continues to wait if
// the managers elect a new leader.

import type { Clock } from '../../lib/clock.ts'
import { DaemonError } from './client.ts'
import { ConnectionError } from './connection-error.ts'

const PATIENCE_MS = 15_000
/** A daemon that is frozen, or behind a dead link, neither answers nor closes the connection. */
const ANSWER_MS = 120_000

/**
 * Reads fail while the managers elect a leader, or while the daemon restarts. `read` then returns undefined. It throws
 * only if reads have failed for 15 seconds.
 */
export class PatientReader {
  readonly #clock: Clock
  #silentSinceMs: number | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** @param work passes the signal to its requests */
  async read<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T | undefined> {
    const late = new AbortController()
    const timer = this.#clock.setTimer(ANSWER_MS, () => late.abort())
    try {
      const answer = await work(late.signal)
      this.#silentSinceMs = undefined
      return answer
    } catch (error) {
      if (late.signal.aborted) throw new ConnectionError(`the daemon has not answered for ${ANSWER_MS / 1000} seconds`)
      const isTemporary = error instanceof ConnectionError || (error instanceof DaemonError && error.status >= 500)
      const nowMs = this.#clock.nowMs()
      this.#silentSinceMs ??= nowMs
      if (!isTemporary || nowMs - this.#silentSinceMs > PATIENCE_MS) throw error
      return undefined
    } finally {
      timer.cancel()
    }
  }
}
