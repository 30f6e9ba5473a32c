// Node.js accepts one connection in each turn of the event loop. A busy leader has few turns, so after an election most workers would give
// up before it accepts them. While connections arrive, the timers without a delay therefore wait, which keeps the turns short.

/** After this time the timers run once, so that a flood of connections cannot stop Raft. */
const LONGEST_WAIT_MS = 20

let hasAccepted = false
let waitsInThisTurn = false
let waitingSinceMs: number | undefined

export function noteAcceptedConnection(): void {
  hasAccepted = true
}

/** For callbacks of `setImmediate`. All of one turn get the same answer, so they keep their order. */
export function waitsForConnections(): boolean {
  if (waitsInThisTurn) return true
  waitsInThisTurn = hasAccepted && performance.now() - (waitingSinceMs ?? Infinity) < LONGEST_WAIT_MS
  hasAccepted = false
  waitingSinceMs = waitsInThisTurn ? (waitingSinceMs ?? performance.now()) : undefined
  if (waitsInThisTurn) setImmediate(() => (waitsInThisTurn = false))
  return waitsInThisTurn
}
