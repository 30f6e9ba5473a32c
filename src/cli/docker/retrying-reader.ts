// Reads state from the managers for commands that wait, such as `service create`. Such a command continues to wait if
// the managers elect a new leader.

import type { Clock } from '../../lib/time/clock.ts'
import { DaemonError } from './client.ts'
import { ConnectionError, SilenceError } from './connection-error.ts'

const TIMEOUT_MS = 15_000
/** A read that takes longer than this counts as a stall of the daemon. */
const SLOW_READ_MS = 5_000
/** The server errors that a retry does not fix: 501 Not Implemented, and 507 Insufficient Storage. */
const LASTING: ReadonlySet<number> = new Set([501, 507])

/**
 * Reads fail while the managers elect a leader, or while the daemon restarts. `read` then returns undefined. It throws
 * only if reads have failed for `timeoutMs`.
 */
export class RetryingReader {
  readonly #clock: Clock
  readonly #timeoutMs: number
  #silentSinceMs: number | undefined
  #stalledMs = 0

  constructor(clock: Clock, timeoutMs: number = TIMEOUT_MS) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /** A clock that excludes the daemon's stalls, during which the cluster could make no progress. */
  nowMs(): number {
    return this.#clock.nowMs() - this.#stalledMs
  }

  async read<T>(work: () => Promise<T>): Promise<T | undefined> {
    const askedMs = this.#clock.nowMs()
    try {
      const answer = await work().finally(() => {
        this.#stalledMs += Math.max(0, this.#clock.nowMs() - askedMs - SLOW_READ_MS)
      })
      this.#silentSinceMs = undefined
      return answer
    } catch (error) {
      const nowMs = this.#clock.nowMs()
      this.#silentSinceMs ??= nowMs
      if (!isTemporary(error) || nowMs - this.#silentSinceMs > this.#timeoutMs) throw error
      return undefined
    }
  }
}

function isTemporary(error: unknown): boolean {
  if (error instanceof DaemonError) return error.status >= 500 && !LASTING.has(error.status)
  return error instanceof ConnectionError && !(error instanceof SilenceError)
}
