// Breaks text into lines that fit a terminal.

import { displayWidth } from './table.ts'

/** Breaks between words. A word that is longer than a line stays whole, so that it can be copied. */
export function wrapWords(paragraph: string, width: number): readonly string[] {
  const lines: string[] = []
  // several blanks in a row are layout, so they must stay
  for (const word of paragraph.split(/(?<=\S)(?= )/)) {
    const last = lines.at(-1)
    if (last !== undefined && displayWidth(last + word) <= width) lines[lines.length - 1] = last + word
    else lines.push(lines.length === 0 ? word : word.trimStart())
  }
  return lines
}

/** How many rows of a terminal the lines take. */
export function rowsOf(lines: readonly string[], columns: number): number {
  return lines.reduce((rows, line) => rows + Math.max(1, Math.ceil(displayWidth(line) / columns)), 0)
}
