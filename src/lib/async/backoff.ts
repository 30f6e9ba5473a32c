// Delays that grow with each failure, up to a limit.

import type { Random } from '../random.ts'

/** Delays in milliseconds. */
export interface Backoff {
  readonly first: number
  readonly max: number
  /** the factor from one delay to the next; 2 by default */
  readonly growth?: number
}

/** The delay before the next attempt. `retries` is the number of delays that came before this one. */
export function backoffMs({ first, max, growth = 2 }: Backoff, retries: number): number {
  return Math.min(max, first * growth ** retries)
}

/** Returns a random delay between 50% and 100% of `delayMs`, so that clients that failed together do not retry together. */
export function jitteredMs(delayMs: number, random: Random): number {
  return delayMs * (0.5 + random.float() / 2)
}
