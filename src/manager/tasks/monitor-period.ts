// With `io.swarmctl.first-start`, a task can be healthy long before the engine's first check. That brings its traffic sooner, but must not
// end its monitor period sooner, or a version that crashes in its first half minute would count as good.

import type { Task } from '../../api/objects.ts'
import { firstStartMs } from '../../api/service-labels.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { dueMs } from './slots.ts'

/** The engine's default interval. No update waits for a longer one. */
const INTERVAL_MS = 30_000

/** How long after `settledAt` a failure of the task fails its update. */
export function monitorPeriodMs(task: Task, monitorMs: number): number {
  const { Test, Interval = 0 } = task.spec.ContainerSpec?.Healthcheck ?? {}
  if ((Test?.[0] ?? 'NONE') === 'NONE' || !task.settledAt || firstStartMs(task.serviceLabels) === 0) return monitorMs
  const startMs = Math.max(0, parseTime(task.settledAt) - dueMs(task))
  return monitorMs + Math.max(0, Math.min(Interval / 1e6 || INTERVAL_MS, INTERVAL_MS) - startMs)
}
