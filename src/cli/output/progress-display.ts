// Shows progress like docker. On a terminal, each id has one line that is overwritten; a pipe gets a new line for each
// change. Lines are cut to the width of the terminal, because a wrapped line could not be overwritten. A line that has
// scrolled off the screen is written again at the bottom.

import type { ProgressLine } from '../../api/convergence/progress.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { displayWidth, ellipsis } from './table.ts'
import { rowsOf } from './wrap.ts'

export interface ProgressOutput {
  write(text: string): unknown
  readonly isTTY?: boolean
  readonly columns?: number
  readonly rows?: number
}

const BAR_MIN_COLUMNS = 110
const DEFAULT_COLUMNS = 200

export class ProgressDisplay {
  readonly #out: ProgressOutput
  readonly #pasteable: (text: string) => string
  /** The line on which each id is shown, counted from the first line after the last message. */
  readonly #rows = new Map<string, number>()
  readonly #last = new Map<string, string>()
  #lines = 0
  #footer: readonly string[] = []
  /** The rows of the tallest footer so far, by which the screen may have scrolled. */
  #footerRows = 0
  #columns: number

  /** @param pasteable see `Context.pasteable`; it lengthens lines, so it must come before they are measured */
  constructor(out: ProgressOutput, pasteable = (text: string): string => text) {
    this.#out = out
    this.#pasteable = pasteable
    this.#columns = columnsOf(out)
  }

  /** @param brief what a terminal shows in place of the line's action, because a block below gives the cause in full */
  update(line: ProgressLine, brief = line.action): void {
    if (!this.#out.isTTY) {
      // a pipe gets no progress bars and no repeated lines
      const isBar = ((line.current ?? 0) > 0 || (line.total ?? 0) > 0) && !line.summary
      if (isBar || this.#last.get(line.id) === line.action) return
      this.#last.set(line.id, line.action)
      this.#out.write(`${line.id}: ${this.#pasteable(line.action)}\n`)
      return
    }
    // If the terminal has become narrower, earlier lines are wrapped and can no longer be overwritten.
    const columns = columnsOf(this.#out)
    if (columns < this.#columns) this.#beginBelow()
    this.#columns = columns
    const text = fitting(line.id, `${this.#pasteable(brief)} ${this.#bar(line)}`, columns)
    let row = this.#rows.get(line.id)
    if (row !== undefined && this.#last.get(line.id) === text) return
    this.#last.set(line.id, text)
    const footer = this.#footer
    this.footer([])
    if (row === undefined || this.#lines + this.#footerRows - row >= (this.#out.rows || Number.POSITIVE_INFINITY)) {
      row = this.#lines++
      this.#rows.set(line.id, row)
      this.#out.write('\n')
    }
    const up = this.#lines - row
    this.#out.write(`\x1b[${up}A\x1b[2K\r${text}\r\x1b[${up}B`)
    this.footer(footer)
  }

  /** Shows text below all lines of a terminal, in place of the former text. What would scroll off the screen is left out. */
  footer(given: readonly string[]): void {
    const lines = given.length > 0 ? this.#pasteable(given.join('\n')).split('\n') : []
    const columns = columnsOf(this.#out)
    if (this.#footer.length > 0) this.#out.write(`\x1b[${rowsOf(this.#footer, columns)}A\r\x1b[J`)
    const room = (this.#out.rows || Number.POSITIVE_INFINITY) - 2
    this.#footer = lines.filter((_, at) => rowsOf(lines.slice(at), columns) <= room)
    this.#footerRows = Math.max(this.#footerRows, rowsOf(this.#footer, columns))
    if (this.#footer.length > 0) this.#out.write(`${this.#footer.join('\n')}\n`)
  }

  /** Leaves the footer on the screen. Whoever presses Ctrl-C needs its advice at the prompt. */
  keepFooter(): void {
    this.#footer = []
    this.#beginBelow()
  }

  /** Prints a message below all lines. Later updates start below it. */
  message(text: string): void {
    this.footer([])
    this.#beginBelow()
    this.#out.write(`${this.#pasteable(text)}\n`)
  }

  #beginBelow(): void {
    this.#rows.clear()
    this.#lines = 0
  }

  #bar(line: ProgressLine): string {
    const { current = 0, total = 0, units, hideCounts } = line
    if (current <= 0 && total <= 0) return ''
    if (total <= 0) return units === undefined ? bytesSize(current).padStart(8) : `${current} ${units}`
    const done = Math.min(50, Math.trunc(Math.trunc((current / total) * 100) / 2))
    const wide = columnsOf(this.#out) > BAR_MIN_COLUMNS
    const box = wide ? `[${'='.repeat(done)}>${' '.repeat(50 - done)}] ` : ''
    if (hideCounts) return box
    if (units !== undefined) return `${box}${current > total ? `${current} ${units}` : `${current}/${total} ${units}`}`
    return `${box}${bytesSize(current).padStart(8)}${current > total ? '' : `/${bytesSize(total)}`}`
  }
}

/** Fits a progress line into the terminal's width. A long id is shortened first, so that the action has enough room. */
function fitting(id: string, what: string, columns: number): string {
  const whole = `${id}: ${what}`
  if (displayWidth(whole) <= columns) return whole
  return ellipsis(`${ellipsis(id, Math.floor(columns / 2))}: ${what}`, columns)
}

/** The terminal's width. Some terminals report 0, and get the default. */
export const columnsOf = ({ columns }: ProgressOutput): number => columns || DEFAULT_COLUMNS
