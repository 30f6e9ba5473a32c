// Decides whether a worker without a leader restarts a task that api/tasks/restart-exclusions.ts does not leave out.

import type { Task, TaskStatus } from '../../api/objects.ts'
import { RECOVERED_AFTER_MS, restartSettings } from '../../api/services/restart-settings.ts'
import { parseTime } from '../../lib/time/clock.ts'

/** These keep a container down without ending its task, so that the user can still start it. */
export const RESTART_OBSTACLES = {
  stopped: 'it was stopped by hand; `docker start` starts it again',
  writer: 'another container has its volume writable',
} as const

export type RestartObstacle = keyof typeof RESTART_OBSTACLES

/** Of the slot's earlier restarts, a worker knows only the failures in a row that have led to this task. */
export function policyAllows(task: Task, { restarts }: TaskStatus, hasFailed: boolean, wallMs: number): boolean {
  const { condition, maxAttempts, windowMs } = restartSettings(task.spec)
  if (condition === 'none' || (condition === 'on-failure' && !hasFailed)) return false
  if (maxAttempts === 0) return true
  const { count = 0, times = [] } = restarts ?? {}
  const isRecent = (time: string): boolean => windowMs === 0 || parseTime(time) > wallMs - windowMs
  const earlier = isRecent(task.meta.createdAt) ? (task.failures ?? 0) : 0
  // Restarts whose times were dropped count for as long as the oldest recorded restart is within the window.
  const own = times.every(isRecent) ? count : times.filter(isRecent).length
  return earlier + own < maxAttempts
}

/** The failures in a row, including this one. @param status the status from before the container's end */
export function failuresWith(task: Task, status: TaskStatus, wallMs: number): number {
  const startMs = parseTime(status.restarts?.times.at(-1) ?? status.timestamp)
  const hasRecovered = !status.restartPhase && wallMs - startMs >= RECOVERED_AFTER_MS
  return hasRecovered ? 1 : (status.restarts?.failures ?? task.failures ?? 0) + 1
}
