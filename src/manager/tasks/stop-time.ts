// How long a task may take to stop, and when it is killed at the latest.

import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import type { Task } from '../../api/objects.ts'
import { drainTimeMs } from '../../api/services/service-labels.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { stopGraceMs } from './service-settings.ts'
import { isLive, mayRun } from './slots.ts'

/** How long the task may take to stop before it is killed. */
export function stopTimeMs(task: Task): number {
  return drainTimeMs(task.serviceLabels) + hookTimeMs(task.serviceLabels, ['pre_stop']) + graceMs(task)
}

/** The task's grace period, or the time that a command has given in its place. */
export function graceMs({ spec, stopGraceMs: givenMs }: Task): number {
  return givenMs ?? stopGraceMs(spec)
}

/** What to store with a task that is told to stop now. A second order does not give it more time. */
export function stopAtField(task: Task, nowMs: number): Pick<Task, 'stopAt'> {
  return isLive(task) && mayRun(task) ? { stopAt: formatTime(nowMs) } : {}
}

/** When the task was told to stop. Without `stopAt`, its last change is the best guess. */
export function stopAtMs({ stopAt, meta }: Task): number {
  return parseTime(stopAt ?? meta.updatedAt)
}

/** For a task that was told to stop. */
export function killAtMs(task: Task): number {
  return stopAtMs(task) + stopTimeMs(task)
}
