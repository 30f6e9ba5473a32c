// Merges the kept logs of any number of ended tasks into one stream, sorted by time. Each log consists of compressed blocks (log-file.ts).
// Blocks are unpacked in the order of their first lines, so memory holds only one block for each task that ran at the time being read.

import {
  type Frame,
  messageOf,
  STREAM,
  timeOfLine,
  timestampOfLine,
  unixTimeOfTimestamp,
} from '../../api/logs/log-frames.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import { compileGrep, type LogSearch, type Pattern } from '../../api/logs/log-search.ts'
import type { Block, KeptLog } from './log-file.ts'
import type { LogStore } from './log-store.ts'

export interface KeptLine extends Frame {
  /** the index in `KeptLinesOptions.logs` of the log that the line comes from */
  readonly from: number
  readonly timeUs: number
}

export interface KeptLinesOptions {
  readonly store: Pick<LogStore, 'read'>
  readonly search: LogSearch
  readonly logs: readonly KeptLog[]
  readonly options: LogOptions
  readonly signal: AbortSignal
}

/** The last lines of the merged logs. They begin at the time `fromUs`, after the first `surplus` lines with that time. */
export interface Tail {
  readonly fromUs: number
  readonly surplus: number
  /** times of the tail's lines, ascending */
  readonly timesUs: readonly number[]
}

interface Part extends Block {
  readonly from: number
}

export class KeptLines {
  readonly #given: KeptLinesOptions
  /** the blocks of all logs, sorted by the time of their first line */
  readonly #parts: readonly Part[]
  readonly #isWanted: (line: KeptLine) => boolean

  static async open(given: KeptLinesOptions): Promise<KeptLines> {
    const { grep } = given.options
    return new KeptLines(given, grep && (await compileGrep(grep)))
  }

  private constructor(given: KeptLinesOptions, pattern: Pattern | undefined) {
    const { stdout, stderr, since, until } = given.options
    const [after, before] = [new TimeLimit(since, -Infinity), new TimeLimit(until, Infinity)]
    this.#given = given
    this.#parts = given.logs
      .flatMap(({ blocks }, from) => blocks.map((block) => ({ ...block, from })))
      .filter(({ firstUs, lastUs }) => lastUs >= after.us && firstUs <= before.us)
      .sort((a, b) => a.firstUs - b.firstUs)
    this.#isWanted = (line) =>
      (line.stream === STREAM.stdout ? stdout : stderr) &&
      after.compare(line) >= 0 &&
      before.compare(line) <= 0 &&
      (!pattern || pattern.test(messageOf(line.payload, true)))
  }

  /** Finds the last `count` lines by reading backwards. Keeps only their times in memory. */
  async tail(count: number): Promise<Tail> {
    if (count === 0) return { fromUs: Infinity, surplus: 0, timesUs: [] }
    let timesUs: number[] = []
    let fromUs = -Infinity
    const cut = (): void => {
      fromUs = timesUs.sort((a, b) => a - b).at(-count) ?? -Infinity
      timesUs = timesUs.filter((timeUs) => timeUs >= fromUs)
    }
    let cutAt = count
    for (const part of this.#parts.toSorted((a, b) => b.lastUs - a.lastUs)) {
      if (part.lastUs < fromUs || this.#given.signal.aborted) break
      for (const { timeUs } of await this.#linesOf(part)) timesUs.push(timeUs)
      if (timesUs.length < cutAt) continue
      cut()
      cutAt = timesUs.length * 1.25
    }
    cut()
    return { fromUs, surplus: Math.max(0, timesUs.length - count), timesUs: timesUs.slice(-count) }
  }

  /** Yields the lines in batches, which may be empty. */
  async *read(
    { fromUs, surplus }: Omit<Tail, 'timesUs'> = { fromUs: -Infinity, surplus: 0 },
  ): AsyncIterable<KeptLine[]> {
    const parts = this.#parts.filter(({ lastUs }) => lastUs >= fromUs)
    let open: KeptLine[][] = []
    let skipped = 0
    for (const [at, part] of parts.entries()) {
      if (this.#given.signal.aborted) return
      open.push((await this.#linesOf(part)).filter(({ timeUs }) => timeUs >= fromUs))
      const untilUs = parts[at + 1]?.firstUs ?? Infinity
      const due = open.flatMap((lines) => {
        const later = lines.findIndex(({ timeUs }) => timeUs > untilUs)
        return lines.splice(0, later < 0 ? lines.length : later)
      })
      open = open.filter((lines) => lines.length > 0)
      yield due.sort((a, b) => a.timeUs - b.timeUs).filter(() => skipped++ >= surplus)
    }
  }

  async #linesOf(part: Part): Promise<KeptLine[]> {
    const { store, search, logs, signal } = this.#given
    let timeUs = part.firstUs
    const lines = (await store.read(logs[part.from]!, part)).map(({ stream, payload }) => {
      // The lines of one log keep their order, whatever their timestamps say.
      timeUs = Math.min(Math.max(timeUs, timeOfLine(payload) || 0), part.lastUs)
      return { stream, payload, from: part.from, timeUs }
    })
    return search.filter(lines, this.#isWanted, signal)
  }
}

/** The option `since` or `until`, with nanosecond precision: clients resume a log one nanosecond after its last line. */
class TimeLimit {
  readonly us: number
  readonly #ns: bigint

  constructor(unixTime: string, unsetUs: number) {
    this.#ns = nanosecondsOf(unixTime)
    this.us = this.#ns === 0n ? unsetUs : Number(this.#ns / 1000n)
  }

  /** Negative if the line is earlier than the limit. */
  compare({ timeUs, payload }: KeptLine): number {
    return timeUs - this.us || Number(nanosecondsOf(unixTimeOfTimestamp(timestampOfLine(payload))) - this.#ns)
  }
}

function nanosecondsOf(unixTime: string): bigint {
  const [, seconds = '0', fraction = ''] = /^(-?\d+)(?:\.(\d{1,9}))?/.exec(unixTime) ?? []
  return BigInt(seconds + fraction.padEnd(9, '0'))
}
