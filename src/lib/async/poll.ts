// Waits for something that sends no event, by looking at it again and again.

import { type Clock, sleep } from '../time/clock.ts'

export interface PollOptions {
  /** the pause between two looks */
  readonly everyMs: number
  /** no limit by default */
  readonly withinMs?: number
  readonly signal?: AbortSignal
}

type Look<T> = T | false | undefined

/**
 * Looks at once, and after each pause, until `look` returns something other than false or undefined. An error of `look` ends the wait.
 * @returns that result; undefined after a look that ended too late, or if the signal has aborted
 */
export async function poll<T>(
  clock: Clock,
  { everyMs, withinMs = Infinity, signal }: PollOptions,
  look: () => Look<T> | Promise<Look<T>>,
): Promise<T | undefined> {
  const deadlineMs = clock.nowMs() + withinMs
  while (!signal?.aborted) {
    const result = await look()
    if (result !== false && result !== undefined) return result
    if (clock.nowMs() >= deadlineMs) break
    await sleep(clock, everyMs, signal)
  }
  return undefined
}
