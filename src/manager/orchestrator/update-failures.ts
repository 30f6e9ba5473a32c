// Counts the failures of an update's tasks, and pauses the update or rolls it back if there are too many. A failure within a task's monitor
// period counts at once. Failures after that period count only from the second one on, because a single one may have nothing to do with the
// new version.

import { endsWithExit, exitMeaning, exitsOnPurpose } from '../../api/convergence/exit-meaning.ts'
import { isBeforeTurn, serves } from '../../api/convergence/slot-task.ts'
import type { Service, Task, TaskOrigin, UpdateProgress } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { rollbackSpec } from '../../api/revisions/rollback-spec.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { progressDeadlineMs } from '../../api/services/service-labels.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { checkWaitMs } from '../../api/tasks/early-health.ts'
import { closedText, isClosed } from '../../api/tasks/listening.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWatch, isFromTheFuture } from '../loop/waits.ts'
import { loginAfterRollback } from '../tasks/next-login.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isRollingBack, type UpdateSettings } from '../tasks/service-settings.ts'
import { dueMs, hasFailed, isStarting, newest, slotKey } from '../tasks/slots.ts'
import { progressOf, wordsOf } from '../tasks/update-run.ts'
import { isPrepared } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'

/** @returns 'stop' if the update was paused or rolled back; the caller must then make no other changes in this pass */
export function evaluateUpdate(plan: ServicePlan, tasks: readonly Task[]): 'go' | 'stop' {
  const { service } = plan
  const before = progressOf(service)
  // An earlier version may have stored such a rollback. It would stop tasks for successors that never start.
  const loss = service.updateStatus?.State === 'rollback_started' && plan.lossOf(service.spec)
  if (loss) {
    pause(plan, `rollback paused as its spec needs ${loss}`, before)
    return 'stop'
  }
  const { settings } = plan
  if (!plan.isUpdating || !before || settings.failureAction === 'continue') return 'go'
  const withinMs = progressDeadlineMs(service.spec.Labels)
  const overdue = tasks.find((task) => isMadeBy(before, task) && isOverdue(plan, task))
  if (overdue && withinMs !== undefined) {
    const { status } = overdue
    const lack = isClosed(overdue)
      ? `it ${closedText(overdue)}`
      : withCause(status.error, status.cause, 'without-output')
    const cause = `as task ${overdue.id} did not run within ${withinMs / 1000}s${lack && `: ${lack}`}`
    actOnFailure(plan, cause, { ...before, failedTaskIds: [...before.failedTaskIds, overdue.id] })
    return 'stop'
  }
  let progress = before
  let decisive: Task | undefined
  const failed = tasks.filter(
    (one) =>
      (one.specVersion === service.specVersion || isMadeBy(before, one)) &&
      hasFailed(one) &&
      !plan.retriesElsewhere(one),
  )
  for (const task of failed.sort(byEnd)) {
    const counted = progress.failedTaskIds.length
    progress = withFailure(plan, progress, task, settings)
    const { length } = progress.failedTaskIds
    if (length > counted && length / progress.totalSlots > settings.maxFailureRatio) decisive ??= task
  }
  if (decisive) actOnFailure(plan, `due to failure or early termination of task ${decisive.id}`, progress)
  else if (progress !== before) plan.updateService({ updateProgress: progress })
  return decisive ? 'stop' : 'go'
}

function withFailure(
  plan: ServicePlan,
  progress: UpdateProgress,
  task: Task,
  { monitorMs }: UpdateSettings,
): UpdateProgress {
  const { failedTaskIds, failedSlots, lateFailure } = progress
  const failure = { taskId: task.id, slot: slotKey(task) }
  if (failedTaskIds.includes(task.id) || failedSlots.includes(failure.slot) || lateFailure?.taskId === task.id)
    return progress
  if (task.status.state === 'complete' && (plan.isMigration || isOneShot(plan, task))) return progress
  if (isMadeBy(progress, task) && endedEarly(task, monitorMs, plan.nowMs)) return counting(progress, failure)
  if (task.status.state === 'complete' && isExitNormal(plan)) return progress
  if (lateFailure) return counting(counting(progress, failure), lateFailure)
  // Count the failure at once if the task is not restarted, or the update would wait for this slot forever.
  const ofSlot = plan.storedTasks().filter((one) => slotKey(one) === failure.slot)
  if (!shouldRestart(plan.service, task, ofSlot)) return counting(progress, failure)
  return { ...progress, lateFailure: failure, lastSlotDoneAt: '' }
}

function counting(
  progress: UpdateProgress,
  { taskId, slot }: NonNullable<UpdateProgress['lateFailure']>,
): UpdateProgress {
  const { failedTaskIds, failedSlots } = progress
  if (failedSlots.includes(slot)) return progress
  return { ...progress, failedTaskIds: [...failedTaskIds, taskId], failedSlots: [...failedSlots, slot] }
}

function isMadeBy({ id }: UpdateProgress, { origin }: Task): boolean {
  return origin?.updateId === id
}

function endedEarly({ settledAt, status }: Task, monitorMs: number, nowMs: number): boolean {
  if (settledAt === undefined) return true
  const settledMs = parseTime(settledAt)
  return Math.min(nowMs, Math.max(settledMs, parseTime(status.timestamp))) - settledMs <= monitorMs
}

/**
 * Whether the task is one-shot work, which may complete within the monitor period. The restart condition alone does not tell, because a
 * broken version of a server may exit with 0 too. So the previous version must have ended by itself too, or be failing.
 */
function isOneShot(plan: ServicePlan, task: Task): boolean {
  if (!endsWithExit(task.spec)) return false
  const old = plan.storedTasks().filter((one) => one.specVersion !== task.specVersion)
  const last = newest(old.filter((one) => slotKey(one) === slotKey(task)))
  return (last ? hasEndedItself(last) : task.origin?.followsEndedVersion === true) && !old.some(serves)
}

function hasEndedItself(task: Task): boolean {
  return hasFailed(task) || Boolean(task.failures)
}

/** What the successor of `old` must store for `isOneShot`, because a short task history deletes `old` as soon as it has a successor. */
export function oneShotNote({ service }: ServicePlan, old: Task): Pick<TaskOrigin, 'followsEndedVersion'> {
  const isNoted = old.specVersion === service.specVersion ? old.origin?.followsEndedVersion : hasEndedItself(old)
  return isNoted && endsWithExit(service.spec.TaskTemplate) ? { followsEndedVersion: true } : {}
}

/** Whether exiting with code 0 is normal for the service: its restart policy implies it, or the previous version did the same. */
export function isExitNormal(plan: ServicePlan): boolean {
  if (exitsOnPurpose(exitMeaning(plan.service.spec.TaskTemplate, false, plan.settings.monitorMs))) return true
  return plan.storedTasks().some((task) => task.status.state === 'complete' && hasFailed(task) && plan.isDirty(task))
}

/** Whether the task is not running by the progress deadline, and is not just waiting for its turn. */
export function isOverdue(plan: ServicePlan, task: Task): boolean {
  const limitMs = progressDeadlineMs(plan.service.spec.Labels)
  if (limitMs === undefined || !isStarting(task)) return false
  const withinMs = limitMs + checkWaitMs([task])
  if (isBeforeTurn(task) && isPrepared(plan, task)) return false
  const sinceMs = dueMs(task)
  const deadlineMs = isFromTheFuture(sinceMs, plan.nowMs) ? sinceMs + withinMs : endOfWatch(sinceMs, withinMs, plan)
  return !plan.isBefore(deadlineMs)
}

function byEnd(a: Task, b: Task): number {
  return compareText(a.status.timestamp, b.status.timestamp) || compareText(a.id, b.id)
}

export function actOnFailure(plan: ServicePlan, cause: string, updateProgress: UpdateProgress): void {
  const { service } = plan
  // Never roll back a migration, because that would run the old migration again.
  const rollsBack = plan.settings.failureAction === 'rollback' && !plan.isMigration
  const target = rollsBack && !isRollingBack(service) ? service.previousSpec : undefined
  const obstacle = target && obstacleToRollback(plan, target)
  if (target && !obstacle) {
    const rolledBack: Partial<Service> = {
      spec: rollbackSpec(target, service.spec),
      // `Store.apply` replaces 0 with a new version, so that earlier failures of tasks with the same spec do not count.
      specVersion: 0,
      ...(service.writtenSlots && { failedSpecVersion: service.specVersion }),
      previousSpec: undefined,
      previousSpecVersion: undefined,
      registryAuth: loginAfterRollback(service, target, plan.storedTasks()),
      previousRegistryAuth: '',
      updateStatus: { ...service.updateStatus, State: 'rollback_started', Message: `update rolled back ${cause}` },
      updateProgress: undefined,
    }
    plan.updateService(rolledBack, ...plan.objectChecks(target))
    return
  }
  const what = rollsBack && isRollingBack(service) ? 'rollback' : 'update'
  const why = obstacle ? `; it is not rolled back, because ${obstacle}` : ''
  pause(plan, `${what} paused ${cause}${why}`, updateProgress)
}

function obstacleToRollback(plan: ServicePlan, target: ServiceSpec): string | undefined {
  if (externalHost(target) !== externalHost(plan.service.spec))
    return `only a manual rollback changes ${SERVICE.external.label}: writes since the move would be left behind`
  const loss = plan.lossOf(target)
  return loss && `the previous spec needs ${loss}`
}

function pause(plan: ServicePlan, Message: string, updateProgress: UpdateProgress | undefined): void {
  const { service } = plan
  const State = wordsOf(service).paused
  plan.updateService({ updateStatus: { ...service.updateStatus, State, Message }, updateProgress })
}
