// The newest lines of a log, in bounded memory. It knows where a further stream must begin, and which of that stream's lines it has.

import { parseTime } from '../../lib/time/clock.ts'
import type { LogLine } from './log-reader.ts'

export const LOG_LIMITS = { lines: 200_000, characters: 20_000_000 } as const

/** The newest line of a task's stdout or stderr, and how many lines have its timestamp. */
interface Mark {
  readonly stamp: string
  count: number
}

/** One node's lines may arrive later than another's, and their clocks may differ. */
const OVERLAP_MS = 10_000
/** Dropping moves all other lines, so it frees a tenth at once. */
const KEPT_SHARE = 0.9

export class LogBuffer {
  readonly #lines: LogLine[] = []
  readonly #marks = new Map<string, Mark>()
  readonly #counts = new Map<string, number>()
  /** the marks that the current stream has not passed yet */
  #repeated = new Map<string, Mark>()
  #characters = 0
  #dropped = 0

  /** changes in place */
  get lines(): readonly LogLine[] {
    return this.#lines
  }

  /** how many old lines have made room */
  get dropped(): number {
    return this.#dropped
  }

  /** The most lines that one task has added. All forgotten tasks count as one, as they do for the parameter `tail`. */
  get longestTail(): number {
    return [...this.#counts.values()].reduce((most, count) => Math.max(most, count), 0)
  }

  add(lines: readonly LogLine[]): void {
    for (const line of lines) {
      const { stamp, taskId, kind, text } = line
      const source = kind + taskId
      const mark = this.#marks.get(source)
      if (this.#isRepeated(source, stamp)) continue
      if (mark?.stamp === stamp) mark.count++
      else if (stamp !== '') this.#marks.set(source, { stamp, count: 1 })
      const counted = line.kept ? '' : taskId
      this.#counts.set(counted, (this.#counts.get(counted) ?? 0) + 1)
      this.#lines.push(line)
      this.#characters += text.length
    }
    if (this.#exceeds(1, 0)) this.#drop()
  }

  /**
   * Prepares for a stream that repeats some lines.
   * @returns that stream's parameter `since`; empty if it must bring all lines
   */
  resume(): string {
    this.#repeated = new Map([...this.#marks].map(([source, mark]) => [source, { ...mark }]))
    const times = [...this.#marks.values()].map(({ stamp }) => parseTime(stamp)).sort((a, b) => a - b)
    return times.length === 0 ? '' : (Math.max(times[0]!, times.at(-1)! - OVERLAP_MS) / 1000).toFixed(3)
  }

  #isRepeated(source: string, stamp: string): boolean {
    const mark = this.#repeated.get(source)
    if (!mark) return false
    if (stamp < mark.stamp || (stamp === mark.stamp && mark.count-- > 0)) return true
    this.#repeated.delete(source)
    return false
  }

  #exceeds(share: number, without: number): boolean {
    return this.#lines.length - without > LOG_LIMITS.lines * share || this.#characters > LOG_LIMITS.characters * share
  }

  #drop(): void {
    let count = 0
    while (this.#exceeds(KEPT_SHARE, count)) this.#characters -= this.#lines[count++]!.text.length
    this.#lines.splice(0, count)
    this.#dropped += count
  }
}
