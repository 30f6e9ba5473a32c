// The restart policy: whether a task that has ended or lost its node gets a successor. The number of earlier restarts
// is not stored: it is counted from the slot's tasks in the store, so that every leader decides the same.

import { endsWithExit } from '../../api/convergence/exit-meaning.ts'
import { SHORT_LIFE_MS } from '../../api/convergence/failure-series.ts'
import { hasExited, placedStartMs } from '../../api/convergence/slot-task.ts'
import { databaseLabel } from '../../api/database/role.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Service, Task } from '../../api/objects.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { currentRun } from './job-runs.ts'
import { hasLostNetwork } from './pods.ts'
import { isJob } from './service-settings.ts'
import { newest, type Slot } from './slots.ts'
import { awaitsStart } from './stopped-service.ts'

/**
 * How often a slot restarts within one recorded run of a job, if the restart policy sets no limit. Without a limit, a failing run would
 * block all later runs.
 */
const RESTARTS_IN_A_RUN = 2

export function shouldRestart(service: Service, task: Task, slotTasks: readonly Task[]): boolean {
  const { condition, maxAttempts, windowMs } = restartSettings(task.spec)
  // Each further attempt would stop the database again.
  if (task.serverStep?.stops.length) return awaitsStart(task) && !isJob(service.spec)
  if ((hasLostNetwork(task) || isWantedBack(service, task) || awaitsStart(task)) && !isJob(service.spec)) return true
  if (condition === 'none') return false
  const succeeded = task.status.state === 'complete'
  // A completed task of a job must not run again, so for jobs the condition `any` acts like `on-failure`.
  if (succeeded && (condition === 'on-failure' || isJob(service.spec))) return false
  if (currentRun(service)) {
    const attempts = slotTasks.filter((one) => one.jobIteration === task.jobIteration)
    return attempts.length <= (maxAttempts || RESTARTS_IN_A_RUN)
  }
  if (maxAttempts === 0) return true
  // Reboots and drains must not use up a service's attempts. For a job, every attempt counts, because it may have done part of its work.
  if (!isJob(service.spec) && (task.status.cause?.EndedByNode || !hasExited(task))) return true
  const restarts = attemptsOf(service, task, slotTasks)
  if (windowMs === 0) return restarts.length < maxAttempts
  const endedMs = endOf(task)
  const timesMs = restarts.map(({ meta }) => parseTime(meta.createdAt))
  return timesMs.filter((madeMs) => madeMs > endedMs - windowMs && madeMs < endedMs).length < maxAttempts
}

/**
 * The tasks of the slot that have used up a restart attempt of this task's version. A worker's own restarts do not count: without a leader,
 * the task may have failed only because the lost manager ran its database.
 */
export function attemptsOf({ spec }: Service, task: Task, slotTasks: readonly Task[]): readonly Task[] {
  const isAttempt = ({ origin }: Task): boolean =>
    origin?.kind === 'restart' && (isJob(spec) || !origin.isAfterLostNode)
  return slotTasks.filter((one) => one.specVersion === task.specVersion && isAttempt(one))
}

/** A server exits with 0 on `docker restart`. Its container then holds the data but gets no clients, so only a new task brings it back. */
function isWantedBack({ spec }: Service, task: Task): boolean {
  const { isStartedAgain = false, listeningPorts = [], databaseTarget } = task.status
  if (!isStartedAgain) return false
  const label = databaseLabel(spec.Labels)
  const isServer = label === undefined ? databaseTarget !== undefined : label !== 'none'
  return isServer || (listeningPorts.length > 0 && writesToMount(task))
}

/**
 * Returns when the task ended. This is the time that the worker reported, if it lies between the task's creation and the task's last change
 * in the store. Otherwise the worker's clock is wrong, and the time of the last change is used.
 */
function endOf({ status, meta }: Task): number {
  const [endedMs, storedMs] = [parseTime(status.timestamp), parseTime(meta.updatedAt)]
  return endedMs > parseTime(meta.createdAt) && endedMs < storedMs ? endedMs : storedMs
}

/**
 * Returns the tasks that represent the slot, so that an update can replace them: all tasks that were not told to stop
 * or, if there are none, the last task. Returns no task if the slot is vacant, that is, if the last task is being
 * removed or the restart policy demands a new task.
 */
export function currentTasks(service: Service, slot: Slot): readonly Task[] {
  if (slot.live.length > 0) return slot.live
  // A spare that is removed because its original has finished leaves the slot as the original did.
  const isNeedless = ({ desiredState, origin }: Task): boolean =>
    desiredState === 'remove' &&
    origin?.isAfterLostNode === true &&
    slot.tasks.some(({ id, status }) => id === origin.predecessorId && status.state === 'complete')
  const last = newest(slot.tasks.filter((task) => !isNeedless(task)))
  if (!last || last.desiredState === 'remove') return []
  return shouldRestart(service, last, slot.tasks) ? [] : [last]
}

/** Whether the task, which must have ended, ran for at most SHORT_LIFE_MS. */
export function isShortLived(task: Task): boolean {
  return parseTime(task.status.timestamp) - placedStartMs(task) <= SHORT_LIFE_MS
}

/** Whether a task that has exited with 0 has done one-shot work. A server may exit with 0 too, when somebody stops it. */
export function looksLikeOneShot({ spec }: Service, task: Task): boolean {
  const hasPort = spec.EndpointSpec?.Ports?.length || task.status.listeningPorts?.length
  return endsWithExit(task.spec) && isShortLived(task) && !hasPort
}
