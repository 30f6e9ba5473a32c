// What a channel records about its attempts, and how long it waits after a failed one.

import { LASTING_FAILURES, type Outcome } from '../../api/notify/records.ts'
import type { Channel } from '../../api/objects.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import type { SendResult } from './sender.ts'

const RETRY_MS = { first: 10_000, max: Infinity }
const LONGEST_RETRY_AFTER_MS = 3_600_000

/**
 * The outcome to store after an attempt to send. If nothing relevant has changed, returns the stored object itself, which saves a write.
 */
export function nextOutcome({ type, outcome }: Channel, result: SendResult, wallMs: number): Outcome {
  const failed = outcome?.error ? outcome : undefined
  if (result.kind === 'delivered') {
    if (type === 'heartbeat' && outcome && !failed) return outcome
    return { atMs: wallMs, error: '', failures: 0, retryAtMs: 0 }
  }
  const { error, retryAfterMs } = result
  if (failed?.error === error && failed.failures === LASTING_FAILURES && retryAfterMs === 0) return failed
  return {
    atMs: failed?.atMs ?? wallMs,
    error,
    failures: Math.min((failed?.failures ?? 0) + 1, LASTING_FAILURES),
    retryAtMs: retryAfterMs > 0 ? wallMs + Math.min(retryAfterMs, LONGEST_RETRY_AFTER_MS) : 0,
  }
}

/**
 * How long the channel's next request must wait; 0 if it may go now.
 * @param sinceAttemptMs time since the channel's last request; Infinity if this leader has not sent one yet
 */
export function waitMs({ type, periodMs, outcome }: Channel, sinceAttemptMs: number, wallMs: number): number {
  const { failures = 0, retryAtMs = 0 } = outcome ?? {}
  const retryMs = backoffMs(RETRY_MS, failures - 1)
  const pauseMs = failures === 0 ? periodMs : type === 'heartbeat' ? Math.min(periodMs, retryMs) : retryMs
  // Ignore a longer wait, which can only come from a wrong clock.
  const askedMs = retryAtMs - wallMs > LONGEST_RETRY_AFTER_MS ? 0 : retryAtMs - wallMs
  return Math.max(0, pauseMs - sinceAttemptMs, askedMs)
}
