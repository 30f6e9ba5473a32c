// Measures how long tasks take from their creation until they run: Swarm's `swarm_dispatcher_scheduling_delay_seconds`.

import { Histogram } from '../lib/collections/histogram.ts'
import { parseTime } from '../lib/time/clock.ts'
import type { StoreEvent } from './store/types.ts'

/** The histogram's buckets reach up to five minutes, because starting a container can take that long. */
const BUCKETS_MS: readonly number[] = [25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000, 300_000]

export class SchedulingDelay {
  readonly histogram = new Histogram(BUCKETS_MS)

  /** Call this for each entry that the store applies while this manager leads. */
  observe(events: readonly StoreEvent[]): void {
    for (const { old, new: next } of events) {
      if (next?.kind !== 'task' || old?.kind !== 'task') continue
      if (next.status.state !== 'running' || old.status.state === 'running') continue
      const delayMs = parseTime(next.meta.updatedAt) - parseTime(next.meta.createdAt)
      if (delayMs >= 0) this.histogram.observe(delayMs)
    }
  }
}
