// Bounds the messages of a channel: ten in a row, then one in five minutes. The whole state is one stored time, by which the channel
// has its full burst again (the generic cell rate algorithm).

import type { Alert, ChannelState } from '../../api/notify/records.ts'

const URGENT_INTERVAL_MS = 60_000
const BURST = 10
const INTERVAL_MS = 300_000

export function hasTurn(paceMs: number, wallMs: number): boolean {
  return debtMs(paceMs, wallMs) <= (BURST - 1) * INTERVAL_MS
}

/** A new critical problem needs no turn, only a minute since the last message. */
export function isUrgent({ outcome }: ChannelState, alerts: readonly Alert[], wallMs: number): boolean {
  const hasRested = Math.abs(wallMs - (outcome?.atMs ?? 0)) >= URGENT_INTERVAL_MS
  return hasRested && alerts.some(({ state, severity }) => state === 'new' && severity === 'critical')
}

/** Urgent messages never make other news wait for more than one interval. */
export function afterMessage(paceMs: number, wallMs: number): number {
  return wallMs + Math.min(debtMs(paceMs, wallMs) + INTERVAL_MS, BURST * INTERVAL_MS)
}

/** A much greater debt comes from a clock that was wrong, and must not silence the channel until that time. */
function debtMs(paceMs: number, wallMs: number): number {
  const debt = Math.max(0, paceMs - wallMs)
  return debt > (BURST + 1) * INTERVAL_MS ? 0 : debt
}
