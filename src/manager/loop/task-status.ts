// Creates the task statuses that managers write themselves, for example before a worker has the task.

import type { Task, TaskStatus } from '../../api/objects.ts'
import { compareTaskStates, type TaskState } from '../../api/spec.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'

/**
 * Returns the task's next status. If the state stays the same, the new status gets a later time than the old one, because `Store.apply`
 * ignores a status that is not newer.
 */
export function statusAfter(
  task: Task,
  next: { readonly state: TaskState; readonly message: string; readonly error?: string } & Pick<
    TaskStatus,
    'wait' | 'isMisplaced'
  >,
  nowMs: number,
): TaskStatus {
  const { wait: _outdated, ...status } = task.status
  const beforeMs = parseTime(status.timestamp)
  const sameState = compareTaskStates(next.state, status.state) === 0
  const atMs = sameState ? Math.max(beforeMs + 1, nowMs) : nowMs
  return { ...status, ...next, error: next.error ?? '', timestamp: formatTime(atMs) }
}
