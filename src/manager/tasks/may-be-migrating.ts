// A program may migrate its data for a long time before it listens. If it were stopped then, the old version would start on half-migrated
// data. So only a limit that the user has set may end such a task.

import type { Service, Task } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/services/service-labels.ts'
import { hasDefaultFirstStart } from '../../api/tasks/first-start.ts'
import { hasEnded, isLive, slotKey } from './slots.ts'

/**
 * Whether the task listens nowhere, not even on loopback, and has taken its predecessor's place.
 * @param tasks all tasks of the service
 */
export function mayBeMigrating(service: Service, task: Task, tasks: readonly Task[]): boolean {
  const { listeningPorts = [], isOnLoopback } = task.status
  if (statedLimitMs(service, task) !== undefined || listeningPorts.length > 0 || isOnLoopback) return false
  const live = tasks.filter((one) => slotKey(one) === slotKey(task) && isLive(one) && !hasEnded(one))
  return live.length === 1 && live[0]!.id === task.id
}

/** How long the user lets the task take to listen, by a progress deadline or by `up --first-start`; undefined if the user has not said. */
export function statedLimitMs({ spec: { Labels } }: Service, { givenFirstStartMs }: Task): number | undefined {
  return progressDeadlineMs(Labels) ?? (hasDefaultFirstStart(Labels) ? givenFirstStartMs : undefined)
}
