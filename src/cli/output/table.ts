// Aligns columns like Go's tabwriter. Each cell ends with a tab. A column has the same width in all consecutive lines
// that contain it.

export interface TableLayout {
  /** The smallest width of a column, including the padding. */
  readonly minWidth: number
  readonly padding: number
}

/** The settings of docker's tables. */
export const LISTING: TableLayout = { minWidth: 10, padding: 3 }

/**
 * Replaces tabs by blanks, so that columns are aligned. The text after the last tab of a line does not widen a column.
 */
export function alignColumns(text: string, layout: TableLayout): string {
  const lines = text.split('\n').map((line) => line.split('\t'))
  const widths: number[][] = lines.map(() => [])
  measure(lines, widths, 0, lines.length, 0, layout)
  return lines
    .map((cells, i) =>
      cells
        .map((cell, column) =>
          column === cells.length - 1 ? cell : cell + ' '.repeat(Math.max(0, widths[i]![column]! - displayWidth(cell))),
        )
        .join(''),
    )
    .join('\n')
}

/** Sets the widths of `column` and of the columns to its right, for the lines in [from, to). */
function measure(
  lines: readonly (readonly string[])[],
  widths: number[][],
  from: number,
  to: number,
  column: number,
  layout: TableLayout,
): void {
  const hasCell = (i: number) => column < lines[i]!.length - 1
  for (let i = from; i < to; i++) {
    if (!hasCell(i)) continue
    let end = i
    let width = layout.minWidth
    while (end < to && hasCell(end)) {
      width = Math.max(width, displayWidth(lines[end]![column]!) + layout.padding)
      end++
    }
    for (let line = i; line < end; line++) widths[line]![column] = width
    measure(lines, widths, i, end, column + 1, layout)
    i = end - 1
  }
}

// Wide and full-width characters of East Asia (UAX #11). Terminals draw them two cells wide.
const WIDE =
  /[\u1100-\u115f\u2e80-\u303e\u3041-\u33ff\u3400-\u4dbf\u4e00-\u9fff\ua000-\ua4cf\ua960-\ua97f\uac00-\ud7a3\uf900-\ufaff\ufe10-\ufe19\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{1f300}-\u{1f64f}\u{1f900}-\u{1f9ff}\u{20000}-\u{3fffd}]/u
/** Characters below this one are not tested against WIDE, because compiling that expression takes longer than aligning a short table. */
const FIRST_WIDE = '\u1100'

export function displayWidth(text: string): number {
  let width = 0
  for (const char of text) width += char >= FIRST_WIDE && WIDE.test(char) ? 2 : 1
  return width
}

/** Cuts the text to `maxWidth` columns, with an ellipsis at the end. */
export function ellipsis(text: string, maxWidth: number): string {
  if (displayWidth(text) <= maxWidth) return text
  let out = ''
  let width = 0
  for (const char of text) {
    width += displayWidth(char)
    if (width > maxWidth - 1) break
    out += char
  }
  return `${out}…`
}

/** "running" → "Running", as docker's tables show states. */
export function capitalize(text: string): string {
  return text.length < 2 ? text.toLowerCase() : text[0]!.toUpperCase() + text.slice(1).toLowerCase()
}
