// Waits for a condition that sends no event, by checking it repeatedly.

import { type Clock, sleep } from '../time/clock.ts'

export interface PollOptions {
  /** the pause between two checks */
  readonly everyMs: number
  /** the time limit for the whole wait; there is none by default */
  readonly withinMs?: number
  readonly signal?: AbortSignal
}

type Look<T> = T | false | undefined

/**
 * Calls `look` immediately and after each pause, until it returns something other than false or undefined. Errors of `look` propagate.
 * @returns that result; undefined if the time limit has passed or the signal has aborted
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
