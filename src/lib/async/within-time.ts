// Runs `work` with a signal that aborts after `limitMs`, or when the caller's signal aborts.

import type { Clock } from '../time/clock.ts'

export async function withinTime<T>(
  clock: Clock,
  limitMs: number,
  signal: AbortSignal | undefined,
  work: (limited: AbortSignal) => Promise<T>,
): Promise<T> {
  const limited = new AbortController()
  const abort = (): void => limited.abort()
  const timer = clock.setTimer(limitMs, abort)
  if (signal?.aborted) abort()
  signal?.addEventListener('abort', abort, { once: true })
  try {
    return await work(limited.signal)
  } finally {
    timer.cancel()
    signal?.removeEventListener('abort', abort)
  }
}
