// Makes text harmless for terminals and readers of lines. The escapes are JSON's, so a line of JSON keeps its meaning.

/** controls, marks that turn the direction of text, and line separators */
const UNPRINTABLE = /[\p{C}\p{Zl}\p{Zp}]/gu

export function escapeUnits(text: string): string {
  return text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

export function printable(text: string): string {
  return text.replace(UNPRINTABLE, escapeUnits)
}
