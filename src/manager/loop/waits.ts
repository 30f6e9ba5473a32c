// Calculates the end of waits that begin at a stored time. An earlier leader may have stored the time, and its clock may have been ahead.
// If the stored time lies in the future, the wait could last for hours. So a delay then counts as over, and a time limit begins again.

import { CLOCKS_DIFFER_MS } from '../../lib/time/steady-time.ts'
import type { ReconcileContext } from './controller.ts'

/**
 * A time limit starts again if it seems to have expired this long before this manager became the leader or its clock was set
 * (`steadySinceMs`). Either the cluster had no leader meanwhile, or a clock was wrong.
 */
const UNWATCHED_MS = 3_600_000
/** After a long stall of the leader, workers need up to this time to connect again and report. */
const CATCH_UP_MS = 10_000

/** Whether the stored time must be wrong, because the clock that it came from was ahead or this manager's clock was set back. */
export function isFromTheFuture(storedMs: number, nowMs: number): boolean {
  return storedMs > nowMs + CLOCKS_DIFFER_MS
}

/** The time since `storedMs`; Infinity if that is in the future, so that a misdated event does not count as recent. */
export function ageMs(storedMs: number, nowMs: number): number {
  return isFromTheFuture(storedMs, nowMs) ? Infinity : nowMs - storedMs
}

/**
 * When a time limit began: normally `storedMs`. If that time seems to come from a wrong clock, the limit starts at `steadySinceMs` instead,
 * because a false expiry would kill or replace something.
 */
export function startOfWatch(
  storedMs: number,
  durationMs: number,
  { nowMs, steadySinceMs }: Pick<ReconcileContext, 'nowMs' | 'steadySinceMs'>,
): number {
  if (steadySinceMs === undefined) return storedMs
  const isMisdated = isFromTheFuture(storedMs, nowMs) || storedMs + durationMs + UNWATCHED_MS < steadySinceMs
  return isMisdated ? steadySinceMs : storedMs
}

/** Returns the end of a wait that began at `storedMs`. If `storedMs` is in the future, returns `nowMs`. */
export function endOfWait(storedMs: number, durationMs: number, nowMs: number): number {
  return isFromTheFuture(storedMs, nowMs) ? nowMs : storedMs + durationMs
}

/**
 * Like `endOfWait`, but for a time limit during which the leader watches a node or task. The limit is extended by the periods in which the
 * leader's process was stalled, because the leader could observe nothing then.
 */
export function endOfWatch(
  givenMs: number,
  durationMs: number,
  context: Pick<ReconcileContext, 'nowMs' | 'stalls' | 'steadySinceMs'>,
): number {
  const { nowMs, stalls = [] } = context
  const storedMs = startOfWatch(givenMs, durationMs, context)
  let excusedMs = 0
  for (const stall of stalls) {
    const overlapMs = Math.min(stall.durationMs, stall.endMs - storedMs)
    const beganInTime = stall.endMs - stall.durationMs < storedMs + durationMs + excusedMs
    if (overlapMs > 0 && beganInTime && stall.endMs <= nowMs) excusedMs += overlapMs + Math.min(overlapMs, CATCH_UP_MS)
  }
  return endOfWait(storedMs, durationMs + excusedMs, nowMs)
}
