// What an update has achieved in each slot: when its new task settled, and whether the update is done there, waits, or has failed.

import { FAILURES_IN_A_LOOP } from '../../api/convergence/failure-series.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { isYetToListen, LISTEN_MAX_MS } from '../../api/tasks/listening.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import { isRollingBack } from '../tasks/service-settings.ts'
import { hasEnded, hasNoNode, isLive, isRunning, isStarting, newest, type Slot } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'
import type { SlotRecord } from './slot-record.ts'
import { runs } from './task-state.ts'
import { isOverdue } from './update-failures.ts'

export type Outcome = 'done' | 'awaited' | 'failing'

export function isOfUpdate(plan: ServicePlan, { origin }: Task): boolean {
  return origin?.updateId === plan.updateId
}

function lastOfUpdate(plan: ServicePlan, { tasks }: Slot): Task | undefined {
  return newest(tasks.filter((task) => isOfUpdate(plan, task)))
}

/** With the failure action `continue`, the update no longer waits for a task that does not run at the progress deadline. */
export function isAbandoned(plan: ServicePlan, task: Task): boolean {
  return plan.settings.failureAction === 'continue' && isOfUpdate(plan, task) && isOverdue(plan, task)
}

/** The update's task, if it has run or ended, and the leader has yet to note that. */
function unsettledTask(plan: ServicePlan, slot: Slot): Task | undefined {
  const made = lastOfUpdate(plan, slot)
  return made && !made.settledAt && compareTaskStates(made.status.state, 'running') >= 0 ? made : undefined
}

/** The update's task, if its monitor period and the update delay begin now. */
export function settlingTask(plan: ServicePlan, slot: Slot): Task | undefined {
  const made = unsettledTask(plan, slot)
  return made && unfinishedStart(plan, slot) ? undefined : made
}

/** The update's task, if it runs but listens nowhere, although its predecessor did. */
export function unfinishedStart(plan: ServicePlan, slot: Slot): Task | undefined {
  const made = unsettledTask(plan, slot)
  if (!made || !isRunning(made)) return undefined
  if (!isYetToListen(made) || made.status.missedPorts) return undefined
  return awaitsListener(plan, made.meta.updatedAt) ? made : undefined
}

/** That a task will listen is only a guess, so the wait for it must not make a release late. */
export function awaitsListener(plan: ServicePlan, since: string): boolean {
  return plan.isBefore(Math.min(endOfWait(parseTime(since), LISTEN_MAX_MS, plan.nowMs), plan.releaseHalfTimeMs))
}

export function isInDelay(plan: ServicePlan, slot: Slot): boolean {
  const { delayMs } = plan.settings
  if (delayMs === 0) return false
  const settledAt = lastOfUpdate(plan, slot)?.settledAt
  return settledAt ? plan.isWithin(settledAt, delayMs) : unsettledTask(plan, slot) !== undefined
}

export function isOutdated(plan: ServicePlan, task: Task): boolean {
  return plan.isDirty(task) || plan.isOutdatedMigration(task)
}

/**
 * An update is done with a slot as soon as its task is up to date and has had its start: if it fails later, the restart policy replaces it.
 * A rollback is done only when that task runs, unless the restart policy had stopped the slot before.
 */
export function outcomeOf(plan: ServicePlan, slot: SlotRecord): Outcome {
  const { task, state, successor, attempt } = slot
  const made = isOutdated(plan, task) ? successor : task
  if (!made) return attempt ? 'failing' : 'awaited'
  if (isComing(plan, slot, made) || unfinishedStart(plan, slot)) return 'awaited'
  if (made === task && (runs(state) || !isRollingBack(plan.service) || rests(plan, slot))) return 'done'
  const isLooping = !isRunning(made) && (made.failures ?? 0) >= FAILURES_IN_A_LOOP
  return !isLive(made) || isLooping || isOverdue(plan, made) ? 'failing' : 'awaited'
}

/** Whether the task is starting for this update, in a turn, or as a new replica. */
function isComing(plan: ServicePlan, { next, turn }: SlotRecord, task: Task): boolean {
  if (task !== next || !isStarting(task)) return false
  if (isOfUpdate(plan, task)) return !isAbandoned(plan, task)
  if (hasNoNode(task) || plan.settings.failureAction === 'continue') return false
  return turn !== undefined || (!task.origin?.predecessorId && !isOverdue(plan, task))
}

/** Whether the slot may stay without a running task: its task has completed, or it has ended and this update has created none. */
function rests(plan: ServicePlan, slot: SlotRecord): boolean {
  return slot.task.status.state === 'complete' || (hasEnded(slot.task) && !lastOfUpdate(plan, slot))
}
