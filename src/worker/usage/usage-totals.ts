// What each service has used on this node since swarmd started, for Prometheus. The sums do not fall when a task ends. They are keyed by
// name, like the labels of a metric.

import { type Counters, NO_COUNTS, type Reading } from './meter.ts'
import { added } from './task-sampler.ts'
import type { Owner } from './usage-history.ts'

type Named = Pick<Owner, 'name' | 'stack'>

export interface ServiceTotals extends Reading, Named {}

interface Sums extends Named {
  readonly counters: Counters
  /** when the node last had a task of the service */
  lastMs: number
}

/** How long the sums outlast the service's tasks on this node, so that a scrape still reads their last values. */
const KEEP_MS = 150_000

export class UsageTotals {
  readonly #sums = new Map<string, Sums>()

  add({ name, stack }: Named, use: Counters, nowMs: number): void {
    const key = totalKey({ name, stack })
    const counters = added(this.#sums.get(key)?.counters ?? NO_COUNTS, use)
    this.#sums.set(key, { name, stack, counters, lastMs: nowMs })
  }

  /**
   * Drops the sums of services that have left this node.
   * @param present the services of the node's tasks. Ended tasks count, so that a job keeps its series from one run to the next.
   */
  trim(present: readonly Named[], nowMs: number): void {
    const keys = new Set(present.map(totalKey))
    for (const [key, sums] of this.#sums) {
      if (keys.has(key)) sums.lastMs = nowMs
      else if (nowMs - sums.lastMs > KEEP_MS) this.#sums.delete(key)
    }
  }

  list(running: Iterable<{ readonly owner: Owner; readonly memoryBytes: number }>): readonly ServiceTotals[] {
    const memory = new Map<string, number>()
    for (const { owner, memoryBytes } of running)
      memory.set(totalKey(owner), (memory.get(totalKey(owner)) ?? 0) + memoryBytes)
    return [...this.#sums].map(([key, { name, stack, counters }]) => ({
      name,
      stack,
      ...counters,
      memoryBytes: memory.get(key) ?? 0,
    }))
  }
}

/** The key of a service in `#sums`. It is unambiguous, since a service's name contains no space. */
function totalKey({ name, stack }: Named): string {
  return `${name} ${stack}`
}
