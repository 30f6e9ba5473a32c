// Limits the time of work whose result is optional.

import type { Clock } from './clock.ts'

/**
 * Runs `work` with a signal that aborts after `limitMs`. It also aborts when `work` ends, so that nothing of it keeps the process alive.
 * @returns undefined if `work` has failed or was aborted
 */
export async function tryWithin<T>(
  clock: Clock,
  limitMs: number,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const over = new AbortController()
  const timer = clock.setTimer(limitMs, () => over.abort())
  try {
    return await work(over.signal)
  } catch {
    return undefined
  } finally {
    timer.cancel()
    over.abort()
  }
}
