// Escapes text so that it is safe for terminals and line-based parsers. It uses JSON escapes, so a line of JSON keeps its meaning.

/** control characters, bidirectional marks, and line separators */
const UNPRINTABLE = /[\p{C}\p{Zl}\p{Zp}]/gu

export function escapeUnits(text: string): string {
  return text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

export function printable(text: string): string {
  return text.replace(UNPRINTABLE, escapeUnits)
}
