// Joins the logs of several tasks in the order of their timestamps. A line is sent as soon as no log can still deliver an earlier line, so
// little of each log is in memory. A silent log delays the others only until a timeout.

import { Limiter } from '../../../../lib/async/limiter.ts'
import type { Clock } from '../../../../lib/time/clock.ts'

export interface TimedLine {
  /** microseconds since 1970; NaN: the line is sorted directly after the previous line of its log */
  readonly timeUs: number
  readonly bytes: Buffer
}

/** Opens a log. The returned iterable must not throw. */
export type Log = () => AsyncIterable<readonly TimedLine[]>

export interface MergeOptions {
  readonly clock: Clock
  /** how long the other logs wait for a silent one */
  readonly timeoutMs: number
  /** the maximum number of logs that are being opened at the same time */
  readonly openingMax: number
  /** The merge no longer waits for a log once its lines have reached this time (microseconds), so that new lines appear at once. */
  readonly liveFromUs: number
}

/** Reading of a log pauses while this many of its bytes are buffered. A shorter log is read to its end, which frees its connection. */
const WAITING_BYTES_MAX = 64 * 1024

interface Lane {
  lines: TimedLine[]
  sizeBytes: number
  /** the time of the last line that was read */
  reachedUs: number
  resume: (() => void) | undefined
}

export function mergeLogs(logs: readonly Log[], options: MergeOptions): AsyncIterable<Buffer> {
  return new Merge(options).run(logs)
}

class Merge {
  readonly #options: MergeOptions
  readonly #opening: Limiter
  /** logs that may still deliver an earlier line than those already buffered */
  readonly #awaited = new Set<Lane>()
  readonly #filled = new Set<Lane>()
  #reading = 0
  #isOver = false
  #wake: (() => void) | undefined

  constructor(options: MergeOptions) {
    this.#options = options
    this.#opening = new Limiter(options.openingMax)
  }

  async *run(logs: readonly Log[]): AsyncIterable<Buffer> {
    const reads = Promise.all(logs.map((log) => this.#open(log)))
    try {
      while (this.#reading > 0 || this.#filled.size > 0) {
        const due = this.#takeDue()
        if (due.length > 0) yield Buffer.concat(due.map(({ bytes }) => bytes))
        else await new Promise<void>((resolve) => (this.#wake = resolve))
      }
      await reads
    } finally {
      this.#isOver = true
      for (const lane of this.#filled) lane.resume?.()
    }
  }

  #takeDue(): readonly TimedLine[] {
    let untilUs = Number.POSITIVE_INFINITY
    for (const { reachedUs } of this.#awaited) untilUs = Math.min(untilUs, reachedUs)
    const due = [...this.#filled].flatMap((lane) => {
      const later = lane.lines.findIndex(({ timeUs }) => timeUs > untilUs)
      const taken = lane.lines.splice(0, later < 0 ? lane.lines.length : later)
      for (const { bytes } of taken) lane.sizeBytes -= bytes.length
      if (lane.lines.length === 0) this.#filled.delete(lane)
      if (lane.sizeBytes <= WAITING_BYTES_MAX) lane.resume?.()
      return taken
    })
    return due.sort((a, b) => a.timeUs - b.timeUs)
  }

  async #open(log: Log): Promise<void> {
    const lane: Lane = { lines: [], sizeBytes: 0, reachedUs: 0, resume: undefined }
    this.#awaited.add(lane)
    this.#reading++
    let read: Promise<void> | undefined
    await this.#opening.run(
      'begin',
      () =>
        new Promise<void>((opened) => {
          read = this.#read(log, lane, opened)
        }),
    )
    await read
  }

  /** Reads one log into its lane. Calls `opened` when the log has answered, or has timed out. */
  async #read(log: Log, lane: Lane, opened: () => void): Promise<void> {
    const { clock, timeoutMs, liveFromUs } = this.#options
    const pass = (): void => {
      this.#awaited.delete(lane)
      opened()
      this.#wake?.()
    }
    let timer = clock.setTimer(timeoutMs, pass)
    try {
      for await (const lines of log()) {
        timer.cancel()
        if (this.#isOver) return
        opened()
        this.#add(lane, lines)
        if (lane.reachedUs < liveFromUs) this.#awaited.add(lane)
        else this.#awaited.delete(lane)
        this.#wake?.()
        if (lane.sizeBytes > WAITING_BYTES_MAX) await new Promise<void>((resolve) => (lane.resume = resolve))
        timer = clock.setTimer(timeoutMs, pass)
      }
    } finally {
      timer.cancel()
      this.#reading--
      pass()
    }
  }

  #add(lane: Lane, lines: readonly TimedLine[]): void {
    for (const { timeUs, bytes } of lines) {
      // The lines of one log keep their order, also if its node's clock was set back.
      if (timeUs > lane.reachedUs) lane.reachedUs = timeUs
      lane.lines.push({ timeUs: lane.reachedUs, bytes })
      lane.sizeBytes += bytes.length
      this.#filled.add(lane)
    }
  }
}
