// Turns the readings of one container into its current rates, and into what it has used between two samples.

import type { UsageValues } from '../../api/observe/usage.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { type Counters, type Gauge, NO_COUNTS, type Reading } from './meter.ts'

/** What a task has used in an interval. `memoryBytes` is the value at the interval's end. */
export interface Use extends Reading {
  readonly durationMs: number
}

interface Point extends Counters {
  readonly atMs: number
}

/** The shortest time over which a rate is computed. A shorter one would be distorted by the CPU scheduler's time slices. */
export const RATE_MIN_MS = 500
/** Once a task is this old, its rates are averaged over at least this time, however often it is sampled. */
const RATE_MS = 5_000

export class TaskSampler {
  readonly #open: () => Gauge
  readonly #countsFromMs: number
  #gauge: Gauge | undefined
  #last: { readonly reading: Reading; readonly roundMs: number } | undefined
  /** the task's accumulated usage at its recent samples; the current rates are computed from the first and the last of these points */
  #points: Point[] = []
  #failure: { readonly reason: string; readonly sinceMs: number; readonly lastMs: number } | undefined
  /** Whether the container has exited. The kernel shows this before the engine reports it. */
  #hasEnded = false

  /** @param countsFromMs when this swarmd began to count; an earlier swarmd may already have counted the usage before that time */
  constructor(open: () => Gauge, countsFromMs: number) {
    this.#open = open
    this.#countsFromMs = countsFromMs
  }

  get memoryBytes(): number {
    return this.#failure ? 0 : (this.#last?.reading.memoryBytes ?? 0)
  }

  /** The task's current rates and memory; undefined until two samples are far enough apart, and while the container cannot be read. */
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

  /** Why the container cannot be read. A single failure is not reported: the container may be about to end. */
  get problem(): string | undefined {
    const failure = this.#failure
    return failure && !this.#hasEnded && failure.lastMs - failure.sinceMs >= RATE_MIN_MS ? failure.reason : undefined
  }

  /** Whether another sample is needed for `values` or a `problem`. */
  get isUndecided(): boolean {
    return !this.#hasEnded && !this.values && !this.problem
  }

  /**
   * Reads the container, and returns what it has used since the previous sample.
   * @param roundMs when this round of samples began. The intervals of all tasks end at that time, so that they can be added up.
   * @returns undefined after a failure, and for the first reading of a container that started before `countsFromMs`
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
    // The traffic counters are sums over all links, so they fall when the container loses a network.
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
