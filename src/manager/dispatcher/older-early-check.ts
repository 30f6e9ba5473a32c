// A worker of 0.6.0 reports a task as `running` after its early health check. The leader stores what a newer worker would have said.

import type { Task, TaskStatus } from '../../api/objects.ts'
import { CHECK_WAIT_MAX_MS, checkIntervalMs } from '../../api/tasks/early-health.ts'

export function withoutEarlyRunning(task: Task, status: TaskStatus): TaskStatus {
  const { state, isUnconfirmed, error } = status
  const { checkWaitMs } = task.status
  const intervalMs = checkIntervalMs(task.spec.ContainerSpec?.Healthcheck)
  const isUnproven =
    state === 'running' &&
    task.status.state !== 'running' &&
    (isUnconfirmed || (task.status.isUnconfirmed && error !== ''))
  // Such a worker runs no second check in place of the engine's, so the task would wait for the whole interval.
  if (isUnproven && intervalMs <= CHECK_WAIT_MAX_MS) return { ...status, state: 'starting', checkWaitMs: intervalMs }
  return checkWaitMs ? { ...status, checkWaitMs } : status
}
