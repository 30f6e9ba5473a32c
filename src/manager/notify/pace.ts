// Rate-limits a channel: a burst of ten messages, then one per interval. The only state is the stored time at which the full burst is
// available again (the generic cell rate algorithm).

import type { Alert, ChannelRecord } from '../../api/notify/records.ts'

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
/** ntfy.sh accepts 250 messages a day, and then refuses even urgent ones. This rate allows at most 221. */
const NTFY: Pace = { intervalMs: 420_000, reserve: 5 }

export function hasTurn(channel: Paced, wallMs: number): boolean {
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
