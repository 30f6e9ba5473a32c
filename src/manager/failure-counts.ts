// Counts the task failures of each service, for metrics. Every manager applies the same entries, so the counts do not depend on which
// manager leads or on how many old tasks are kept. Like all Prometheus counters, they start at 0 with the process.

import { isEndedByNode } from '../api/convergence/failure-series.ts'
import type { Task } from '../api/objects.ts'
import { parseTime } from '../lib/time/clock.ts'
import type { StoreEvent } from './store/types.ts'

export interface Failures {
  /** tasks that have failed or were rejected; tasks that ended through a fault of their node are not counted */
  readonly failed: number
  /** tasks that the restart policy has created */
  readonly restarts: number
  readonly outOfMemory: number
}

export const NO_FAILURES: Failures = { failed: 0, restarts: 0, outOfMemory: 0 }

export class FailureCounts {
  readonly #sinceMs: number
  readonly #byServiceId = new Map<string, Failures>()

  /** @param sinceMs wall time before which changes are ignored: a manager replays its log at start, and must not count old entries */
  constructor(sinceMs: number) {
    this.#sinceMs = sinceMs
  }

  get byServiceId(): ReadonlyMap<string, Failures> {
    return this.#byServiceId
  }

  /** @param exists tells whether the store still has the service with this id */
  observe(events: readonly StoreEvent[], exists: (serviceId: string) => boolean): void {
    for (const { kind, objectKind, id, old, new: task } of events) {
      if (objectKind === 'service' && kind === 'remove') this.#byServiceId.delete(id)
      if (task?.kind !== 'task') continue
      const before = old?.kind === 'task' ? old : undefined
      const became = (is: (task: Task) => boolean): number => Number(is(task) && !(before && is(before)))
      const [failed, restarts, outOfMemory] = [became(hasFailed), became(isRestart), became(wasKilled)]
      if (failed + restarts + outOfMemory === 0) continue
      if (parseTime(task.meta.updatedAt) < this.#sinceMs || !exists(task.serviceId)) continue
      const counted = this.#byServiceId.get(task.serviceId) ?? NO_FAILURES
      this.#byServiceId.set(task.serviceId, {
        failed: counted.failed + failed,
        restarts: counted.restarts + restarts,
        outOfMemory: counted.outOfMemory + outOfMemory,
      })
    }
  }
}

function hasFailed(task: Task): boolean {
  return (task.status.state === 'failed' || task.status.state === 'rejected') && !isEndedByNode(task)
}

function isRestart({ origin }: Task): boolean {
  return origin?.kind === 'restart'
}

function wasKilled({ status }: Task): boolean {
  return status.cause?.OutOfMemory !== undefined
}
