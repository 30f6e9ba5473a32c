// Calculates how long a slot waits before its next start if its tasks keep failing. After each of the first two failures, the slot only
// waits for Docker's fixed delay, so that an application that starts before its database recovers as quickly as with Docker Swarm. From the
// third failure in a row on, the delay doubles up to a limit. Up to a quarter of the delay is subtracted at random, so that slots that
// failed together do not restart together. The number of failures and the start time are stored with the tasks, so that a new leader
// continues with them.

import { withoutNotedVolumes } from '../../api/mounts/database-volumes.ts'
import type { Service, Task } from '../../api/objects.ts'
import { delayAfterMs, FAILURES_BEFORE_BACKOFF, restartSettings } from '../../api/services/restart-settings.ts'
import { restartMaxDelayMs } from '../../api/services/service-labels.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'

/**
 * Returns the number of failures in a row, including this task's, to store with the task's successor. A completed task does not count as a
 * failure, because the restart condition `any` is meant to run tasks again and again.
 */
export function failuresWith(service: Service, task: Task): number {
  const { state } = task.status
  if (state === 'complete') return 0
  const before = isRetried(service, task) ? 0 : (task.failures ?? 0)
  return state === 'failed' || state === 'rejected' ? before + 1 : before
}

/** @param fraction a random number from 0 up to 1, for the jitter */
export function restartDelayMs(service: Service, task: Task, failures: number, fraction: number): number {
  return delayAfterMs(task.spec, service.spec.Labels, failures, fraction)
}

/**
 * Whether the user has requested the same update again since the task was created. The user has then probably fixed the cause of the
 * failures, for example a missing image, so the count of failures starts again.
 */
function isRetried(service: Service | undefined, task: Task): boolean {
  if (!service?.previousSpec || service.specVersion === task.specVersion || task.hasKeptVersion) return false
  // The task's spec never became the previous one if its update did not succeed. A scale, which is no retry, leaves that update paused.
  if (task.specVersion > (service.previousSpecVersion ?? Infinity))
    return (
      service.updateStatus?.State !== 'paused' && specsEqual(service.spec.TaskTemplate, withoutNotedVolumes(task.spec))
    )
  const { UpdateConfig: _update, RollbackConfig: _rollback, ...before } = service.previousSpec
  return specsEqual({ ...service.spec, UpdateConfig: undefined, RollbackConfig: undefined }, before)
}

/**
 * Returns the wall time at which the task may start; 0: at once. If the user lowers the maximum delay, tasks that already wait start
 * earlier.
 */
export function startsAtMs(service: Service | undefined, task: Task): number {
  if (task.startAfter === '') return 0
  const afterMs = parseTime(task.startAfter)
  if (!isBackingOff(task)) return afterMs
  const { delayMs } = restartSettings(task.spec)
  const maxDelayMs = restartMaxDelayMs(service ? service.spec.Labels : task.serviceLabels)
  const limitMs = isRetried(service, task) ? delayMs : Math.max(delayMs, maxDelayMs)
  return Math.min(afterMs, parseTime(task.meta.createdAt) + limitMs)
}

/** Whether the task's delay may be longer than Docker's delay. */
export function isBackingOff(task: Task): boolean {
  return (task.failures ?? 0) > FAILURES_BEFORE_BACKOFF && task.startAfter !== ''
}

/** Text for users about a task that waits for its start; empty if only Docker's delay applies. */
export function backoffText(service: Service | undefined, task: Task): string {
  if (!isBackingOff(task)) return ''
  return `next start at ${formatTime(startsAtMs(service, task)).replace(/\.\d+Z$/, 'Z')} (${ordinal(task.failures ?? 0)} failure in a row)`
}

export function ordinal(number: number): string {
  const teens = number % 100 >= 11 && number % 100 <= 13
  return `${number}${(teens ? undefined : ['th', 'st', 'nd', 'rd'][number % 10]) ?? 'th'}`
}
