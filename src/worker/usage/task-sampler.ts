// Turns the readings of one container into its present rates, and into what it has used between two samples.

import type { UsageValues } from '../../api/observe/usage.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { type Counters, type Gauge, NO_COUNTS, type Reading } from './meter.ts'

/** What a task has used in an interval. Its memory is that at the end. */
export interface Use extends Reading {
  readonly durationMs: number
}

interface Point extends Counters {
  readonly atMs: number
}

/** A rate over a shorter time would show the scheduler's slices. */
export const RATE_MIN_MS = 500
/** A rate covers at least this time once the task is old enough, however often somebody asks. */
const RATE_MS = 5_000

export class TaskSampler {
  readonly #open: () => Gauge
  readonly #countsFromMs: number
  #gauge: Gauge | undefined
  #last: { readonly reading: Reading; readonly roundMs: number } | undefined
  /** sums of the uses, which never fall; the first is the start of the present rates */
  #points: Point[] = []
  #failure: { readonly reason: string; readonly sinceMs: number; readonly lastMs: number } | undefined
  /** The kernel knows this before the engine does. */
  #hasEnded = false

  /** @param countsFromMs an earlier process may have counted what a container used before this time */
  constructor(open: () => Gauge, countsFromMs: number) {
    this.#open = open
    this.#countsFromMs = countsFromMs
  }

  get memoryBytes(): number {
    return this.#failure ? 0 : (this.#last?.reading.memoryBytes ?? 0)
  }

  /** undefined until two samples are far enough apart, and while the container cannot be read */
  get values(): UsageValues | undefined {
    const [first, last] = [this.#points[0], this.#points.at(-1)]
    if (!first || !last || this.#failure || last.atMs - first.atMs < RATE_MIN_MS) return undefined
    const seconds = (last.atMs - first.atMs) / 1e3
    return {
      Cores: (last.cpuSeconds - first.cpuSeconds) / seconds,
      MemoryBytes: this.memoryBytes,
      ReceivedBytesPerSecond: (last.receivedBytes - first.receivedBytes) / seconds,
      SentBytesPerSecond: (last.sentBytes - first.sentBytes) / seconds,
    }
  }

  /** Why the container cannot be read. A single failure is no problem: the container may be about to end. */
  get problem(): string | undefined {
    const failure = this.#failure
    return failure && !this.#hasEnded && failure.lastMs - failure.sinceMs >= RATE_MIN_MS ? failure.reason : undefined
  }

  /** Whether another sample is needed for `values` or a `problem`. */
  get isUndecided(): boolean {
    return !this.#hasEnded && !this.values && !this.problem
  }

  /**
   * @param roundMs when the round over all tasks began. Uses end there, so that those of different tasks add up.
   * @returns undefined after a failure, and for the first reading of a container that is older than `countsFromMs`
   */
  sample(nowMs: number, roundMs: number): Use | undefined {
    try {
      this.#gauge ??= this.#open()
      const reading = this.#gauge.read()
      this.#failure = undefined
      return this.#accept(reading, this.#gauge.ageMs, nowMs, roundMs)
    } catch (error) {
      this.#hasEnded = errorCode(error) === 'CONTAINER_ENDED'
      this.#failure = { reason: errorMessage(error), sinceMs: this.#failure?.sinceMs ?? nowMs, lastMs: nowMs }
      return undefined
    }
  }

  #accept(reading: Reading, ageMs: number, nowMs: number, roundMs: number): Use | undefined {
    const isNew = ageMs >= 0 && nowMs - ageMs >= this.#countsFromMs
    const before = this.#last ?? (isNew ? { reading: NO_COUNTS, roundMs: roundMs - ageMs } : undefined)
    if (!this.#last) this.#points = [{ ...NO_COUNTS, atMs: isNew ? nowMs - ageMs : nowMs }]
    this.#last = { reading, roundMs }
    if (!before) return undefined
    // A sum of traffic falls when the container loses a network.
    const grown = (name: keyof Counters): number => Math.max(0, reading[name] - before.reading[name])
    const use = {
      cpuSeconds: grown('cpuSeconds'),
      receivedBytes: grown('receivedBytes'),
      sentBytes: grown('sentBytes'),
      memoryBytes: reading.memoryBytes,
      durationMs: roundMs - before.roundMs,
    }
    this.#points.push({ ...added(this.#points.at(-1)!, use), atMs: nowMs })
    while (nowMs - this.#points[1]!.atMs >= RATE_MS) this.#points.shift()
    return use
  }
}

export function added(a: Counters, b: Counters): Counters {
  return {
    cpuSeconds: a.cpuSeconds + b.cpuSeconds,
    receivedBytes: a.receivedBytes + b.receivedBytes,
    sentBytes: a.sentBytes + b.sentBytes,
  }
}
