// Calculates the end of waits that begin at a stored time. An earlier leader may have stored the time, and its clock may have been ahead.
// If the stored time lies in the future, the wait counts as over, because it could otherwise last for hours.

import type { ReconcileContext } from './controller.ts'

/** Tolerated difference between the clocks of two managers. */
const CLOCKS_DIFFER_MS = 10_000
/** After a long stall of the leader, workers need up to this time to connect again and report. */
const CATCH_UP_MS = 10_000

/** Whether the stored time must be wrong, because the clock that it came from was ahead or this manager's clock was set back. */
export function isFromTheFuture(storedMs: number, nowMs: number): boolean {
  return storedMs > nowMs + CLOCKS_DIFFER_MS
}

/** Returns the end of a wait that began at `storedMs`. If `storedMs` is in the future, returns `nowMs`. */
export function endOfWait(storedMs: number, durationMs: number, nowMs: number): number {
  return isFromTheFuture(storedMs, nowMs) ? nowMs : storedMs + durationMs
}

/**
 * Like `endOfWait`, for a time in which a node or task has to do something, or in which the leader watches it. The leader saw nothing
 * during its own stalls, so they do not count.
 */
export function endOfWatch(
  storedMs: number,
  durationMs: number,
  { nowMs, stalls = [] }: Pick<ReconcileContext, 'nowMs' | 'stalls'>,
): number {
  let excusedMs = 0
  for (const stall of stalls) {
    const overlapMs = Math.min(stall.durationMs, stall.endMs - storedMs)
    const beganInTime = stall.endMs - stall.durationMs < storedMs + durationMs + excusedMs
    if (overlapMs > 0 && beganInTime && stall.endMs <= nowMs) excusedMs += overlapMs + Math.min(overlapMs, CATCH_UP_MS)
  }
  return endOfWait(storedMs, durationMs + excusedMs, nowMs)
}
