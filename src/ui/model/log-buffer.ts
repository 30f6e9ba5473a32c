// The newest lines of a log, in bounded memory. After a reconnect, it tells where the new stream must begin, and skips repeated lines.

import { parseTime } from '../../lib/time/clock.ts'
import type { LogLine } from './log-reader.ts'

export const LOG_LIMITS = { lines: 200_000, characters: 20_000_000 } as const

/** How far a task's stdout or stderr has been read: the timestamp of the newest line, and the number of lines with that timestamp. */
interface Mark {
  readonly timestamp: string
  count: number
}

/** A new stream starts up to this much earlier, because nodes' lines may arrive out of order, and their clocks may differ. */
const OVERLAP_MS = 10_000
/** A full buffer is cut to this share of its limit. Many lines are dropped at once, because each drop shifts all other lines. */
const KEPT_SHARE = 0.9

export class LogBuffer {
  readonly #lines: LogLine[] = []
  readonly #marks = new Map<string, Mark>()
  readonly #counts = new Map<string, number>()
  /** After a reconnect: the marks that the new stream has not passed yet. Lines up to such a mark are repetitions, and are skipped. */
  #repeated = new Map<string, Mark>()
  #characters = 0
  #dropped = 0

  /** The buffered lines. Later additions change this same array. */
  get lines(): readonly LogLine[] {
    return this.#lines
  }

  /** how many old lines were dropped */
  get dropped(): number {
    return this.#dropped
  }

  /**
   * The largest number of lines from one task. All tasks that are no longer in the store count as a single task, as for the API's `tail`.
   */
  get longestTail(): number {
    return [...this.#counts.values()].reduce((most, count) => Math.max(most, count), 0)
  }

  add(lines: readonly LogLine[]): void {
    for (const line of lines) {
      const { timestamp, taskId, kind, text } = line
      const source = kind + taskId
      const mark = this.#marks.get(source)
      if (this.#isRepeated(source, timestamp)) continue
      if (mark?.timestamp === timestamp) mark.count++
      else if (timestamp !== '') this.#marks.set(source, { timestamp, count: 1 })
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
    const times = [...this.#marks.values()].map(({ timestamp }) => parseTime(timestamp)).sort((a, b) => a - b)
    return times.length === 0 ? '' : (Math.max(times[0]!, times.at(-1)! - OVERLAP_MS) / 1000).toFixed(3)
  }

  #isRepeated(source: string, timestamp: string): boolean {
    const mark = this.#repeated.get(source)
    if (!mark) return false
    if (timestamp < mark.timestamp || (timestamp === mark.timestamp && mark.count-- > 0)) return true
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
