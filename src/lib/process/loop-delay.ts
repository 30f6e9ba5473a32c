// Measures how late the event loop runs its callbacks. This delay is part of every other duration that the process measures.

import { monitorEventLoopDelay } from 'node:perf_hooks'

/** Interval of the measurement. Delays that are shorter than this may be missed, longer delays never are. */
const RESOLUTION_MS = 10

export interface LoopDelay {
  readonly p99Ms: number
  readonly maxMs: number
}

export class LoopDelayMonitor {
  readonly #histogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS })

  constructor() {
    this.#histogram.enable()
  }

  /** Returns the delays since the last call. */
  take(): LoopDelay {
    const late = (nanoseconds: number): number => Math.max(0, nanoseconds / 1e6 - RESOLUTION_MS)
    const { count, max } = this.#histogram
    const delay =
      count === 0 ? { p99Ms: 0, maxMs: 0 } : { p99Ms: late(this.#histogram.percentile(99)), maxMs: late(max) }
    this.#histogram.reset()
    return delay
  }

  close(): void {
    this.#histogram.disable()
  }
}
