// How long a task that has never been healthy may fail its health check. The leader may shorten or replace the time of the task's label
// (manager/orchestrator/first-start.ts), and the worker ends the task (worker/tasks/first-start.ts).

import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { Task } from '../objects.ts'
import { checksReadiness, firstStartMs } from '../services/service-labels.ts'
import { SERVICE } from '../settings/services.ts'
import type { Labels } from '../spec.ts'

/** What `up` writes into the label if the project states no time. */
export const DEFAULT_FIRST_START = '10m'
/** The longest time that a release may give. */
export const MAX_FIRST_START_MS = 24 * 3_600_000

/** Whether the service has the default of `up`. Any other time is the user's own, and neither a flag nor a rollback changes it. */
export function hasDefaultFirstStart(labels: Labels | undefined): boolean {
  return labels?.[SERVICE.firstStart.label] === DEFAULT_FIRST_START
}

/** The task with the time that the leader has given it in its label, where a worker of 0.9.0 reads it too. */
export function withGivenFirstStart(task: Task): Task {
  const { givenFirstStartMs, serviceLabels } = task
  if (givenFirstStartMs === undefined) return task
  return { ...task, serviceLabels: { ...serviceLabels, [SERVICE.firstStart.label]: `${givenFirstStartMs}ms` } }
}

/** Until when a task that fails its check runs on at the latest (RFC 3339); undefined if its first start is not what keeps it running. */
export function firstStartEnd({ status, serviceLabels, desiredState, givenFirstStartMs }: Task): string | undefined {
  if (status.state !== 'starting' || desiredState !== 'running' || status.isUnconfirmed) return undefined
  // A status that an earlier version has stored has neither the health nor the container's start.
  const isFailing = status.startedAt ? status.health === 'unhealthy' : status.cause?.HealthCheck !== undefined
  const limitMs = isFailing && !checksReadiness(serviceLabels) && (givenFirstStartMs ?? firstStartMs(serviceLabels))
  const startMs = parseTime(status.startedAt ?? status.timestamp)
  return limitMs && Number.isFinite(startMs) ? formatTime(startMs + limitMs) : undefined
}
