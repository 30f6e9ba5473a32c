// Bounds the messages of a channel: ten in a row, then one in five minutes. The whole state is one stored time, by which the channel
// has its full burst again (the generic cell rate algorithm).

const BURST = 10
const INTERVAL_MS = 300_000

export function hasTurn(paceMs: number, wallMs: number): boolean {
  return debtMs(paceMs, wallMs) <= (BURST - 1) * INTERVAL_MS
}

export function afterMessage(paceMs: number, wallMs: number): number {
  return wallMs + debtMs(paceMs, wallMs) + INTERVAL_MS
}

/** A much greater debt comes from a clock that was wrong, and must not silence the channel until that time. */
function debtMs(paceMs: number, wallMs: number): number {
  const debt = Math.max(0, paceMs - wallMs)
  return debt > (BURST + 1) * INTERVAL_MS ? 0 : debt
}
