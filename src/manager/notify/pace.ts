// Decides when a channel may send: its rate limit, and its back-off after a failed attempt. The limit is a burst of ten messages, then one
// per interval. Its only state is the stored time at which the full burst is available again (the generic cell rate algorithm).

import { type Alert, type ChannelRecord, LASTING_FAILURES, type Outcome } from '../../api/notify/records.ts'
import type { Channel } from '../../api/objects.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import type { SendResult } from './sender.ts'

type Paced = Pick<ChannelRecord, 'type' | 'paceMs'>

interface Pace {
  readonly intervalMs: number
  /**
   * How many urgent messages may be sent after the burst is used up; each of them delays later messages. If undefined, urgent messages are
   * unlimited and delay nothing.
   */
  readonly reserve?: number
}

const URGENT_INTERVAL_MS = 60_000
const BURST = 10
const USUAL: Pace = { intervalMs: 300_000 }
/** ntfy.sh accepts 250 messages a day, and then refuses even urgent ones. This rate allows at most 221 a day. */
const NTFY: Pace = { intervalMs: 420_000, reserve: 5 }

export function isWithinRateLimit(channel: Paced, wallMs: number): boolean {
  return debtMs(channel, wallMs) <= (BURST - 1) * paceOf(channel).intervalMs
}

/** A new critical problem bypasses the rate limit, if a minute has passed since the last message. */
export function isUrgent(
  channel: Paced & Pick<ChannelRecord, 'outcome'>,
  alerts: readonly Alert[],
  wallMs: number,
): boolean {
  const { intervalMs, reserve = Infinity } = paceOf(channel)
  const hasRested = Math.abs(wallMs - (channel.outcome?.atMs ?? 0)) >= URGENT_INTERVAL_MS
  const hasReserve = debtMs(channel, wallMs) <= (BURST + reserve - 1) * intervalMs
  return hasRested && hasReserve && alerts.some(({ state, severity }) => state === 'new' && severity === 'critical')
}

export function afterMessage(channel: Paced, wallMs: number): number {
  const { intervalMs, reserve = 0 } = paceOf(channel)
  return wallMs + Math.min(debtMs(channel, wallMs) + intervalMs, (BURST + reserve) * intervalMs)
}

/**
 * The time until the channel has its full burst again. An impossibly long time comes from a wrong clock and counts as 0, so that it does
 * not silence the channel.
 */
function debtMs(channel: Paced, wallMs: number): number {
  const { intervalMs, reserve = 0 } = paceOf(channel)
  const debt = Math.max(0, channel.paceMs - wallMs)
  return debt > (BURST + reserve + 1) * intervalMs ? 0 : debt
}

function paceOf({ type }: Paced): Pace {
  return type === 'ntfy' ? NTFY : USUAL
}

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
  // Ignore a stored Retry-After time beyond the maximum, because it can only come from a wrong clock.
  const askedMs = retryAtMs - wallMs > LONGEST_RETRY_AFTER_MS ? 0 : retryAtMs - wallMs
  return Math.max(0, pauseMs - sinceAttemptMs, askedMs)
}
