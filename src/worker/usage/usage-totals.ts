// What each service has used on this node since swarmd started, for Prometheus. The sums do not fall when a task ends. They are keyed by
// name, like the labels of a metric.

import { LIMITS } from '../../api/limits.ts'
import { type Counters, NO_COUNTS, type Reading } from './meter.ts'
import { added } from './task-sampler.ts'
import type { Owner } from './usage-history.ts'

export interface ServiceTotals extends Reading, Pick<Owner, 'name' | 'stack'> {}

interface Sums extends Pick<Owner, 'name' | 'stack'> {
  readonly counters: Counters
  readonly lastMs: number
}

/** How long the sums of a service without samples are kept. It is longer than a day, so that a daily job keeps its Prometheus series. */
const KEEP_MS = 25 * 3_600_000

export class UsageTotals {
  /** the sums of each service, least recently updated first */
  readonly #sums = new Map<string, Sums>()

  add({ name, stack }: Owner, use: Counters, nowMs: number): void {
    const key = keyOf({ name, stack })
    const counters = added(this.#sums.get(key)?.counters ?? NO_COUNTS, use)
    this.#sums.delete(key)
    this.#sums.set(key, { name, stack, counters, lastMs: nowMs })
  }

  /**
   * Drops the sums of services whose last sample is older than KEEP_MS, and the oldest sums above LIMITS.usageServices. Call this after
   * sampling all tasks at `nowMs`; the services in that sample are never dropped.
   */
  trim(nowMs: number): void {
    for (const [key, { lastMs }] of this.#sums) {
      if (lastMs === nowMs || (this.#sums.size <= LIMITS.usageServices && nowMs - lastMs <= KEEP_MS)) return
      this.#sums.delete(key)
    }
  }

  list(running: Iterable<{ readonly owner: Owner; readonly memoryBytes: number }>): readonly ServiceTotals[] {
    const memory = new Map<string, number>()
    for (const { owner, memoryBytes } of running)
      memory.set(keyOf(owner), (memory.get(keyOf(owner)) ?? 0) + memoryBytes)
    return [...this.#sums].map(([key, { name, stack, counters }]) => ({
      name,
      stack,
      ...counters,
      memoryBytes: memory.get(key) ?? 0,
    }))
  }
}

/** The key of a service in `#sums`. It is unambiguous, since a service's name contains no space. */
function keyOf({ name, stack }: Pick<Owner, 'name' | 'stack'>): string {
  return `${name} ${stack}`
}
