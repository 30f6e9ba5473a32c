// Node.js accepts one connection per turn of the event loop. A busy leader has long turns, so after an election most workers would time out
// before it accepts them. So while connections arrive, zero-delay timers are postponed, which keeps the turns short.

/** Timers are postponed at most this long at a time, so that a flood of connections cannot stop Raft. */
const LONGEST_WAIT_MS = 20

let hasAccepted = false
let waitsInThisTurn = false
let waitingSinceMs: number | undefined

export function noteAcceptedConnection(): void {
  hasAccepted = true
}

/** Whether a `setImmediate` callback should be postponed. All callbacks of one turn get the same answer, so they keep their order. */
export function waitsForConnections(): boolean {
  if (waitsInThisTurn) return true
  waitsInThisTurn = hasAccepted && performance.now() - (waitingSinceMs ?? Infinity) < LONGEST_WAIT_MS
  hasAccepted = false
  waitingSinceMs = waitsInThisTurn ? (waitingSinceMs ?? performance.now()) : undefined
  if (waitsInThisTurn) setImmediate(() => (waitsInThisTurn = false))
  return waitsInThisTurn
}
