// What an update has achieved in each slot: when its new task settled, and whether the update is done there, waits, or has failed.

import { FAILURES_IN_A_LOOP } from '../../api/convergence/failure-series.ts'
import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { LISTEN_MAX_MS } from '../../api/listening.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import { isRollingBack } from '../tasks/service-settings.ts'
import { hasEnded, isLive, isRunning, isStarting, newest, type Slot } from '../tasks/slots.ts'
import { awaitsTurn, hasNoNode } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'
import type { PhasedSlot } from './slot-phase.ts'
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

/** A task settles when the leader first sees that it has started or ended. */
export function noteSettled(plan: ServicePlan, slot: Slot): void {
  const made = lastOfUpdate(plan, slot)
  if (!made || made.settledAt !== undefined || compareTaskStates(made.status.state, 'running') < 0) return
  if (!awaitedListener(plan, slot)) plan.add(plan.update(made, { settledAt: formatTime(plan.nowMs) }))
}

/**
 * The slot's new task, if it runs but has not finished its start: it listens nowhere, although its predecessor did. The plan then schedules
 * another pass for the end of that wait.
 */
export function awaitedListener(plan: ServicePlan, slot: Slot): Task | undefined {
  const made = lastOfUpdate(plan, slot)
  if (!made?.followsListener || made.settledAt !== undefined || !isRunning(made)) return undefined
  if (made.status.listeningPorts?.length !== 0 || made.status.missedPorts) return undefined
  const endMs = Math.min(endOfWait(parseTime(made.meta.updatedAt), LISTEN_MAX_MS, plan.nowMs), plan.releaseHalfTimeMs)
  if (endMs <= plan.nowMs) return undefined
  plan.requeueAt(endMs)
  return made
}

/** Whether the update delay since the slot's new task settled is not over. If so, the plan schedules another pass for its end. */
export function isInDelay(plan: ServicePlan, slot: Slot): boolean {
  const { nowMs, settings } = plan
  const made = settings.delayMs > 0 ? lastOfUpdate(plan, slot) : undefined
  if (!made || compareTaskStates(made.status.state, 'running') < 0) return false
  const endMs = endOfWait(made.settledAt === undefined ? nowMs : parseTime(made.settledAt), settings.delayMs, nowMs)
  if (endMs > nowMs) plan.requeueAt(endMs)
  return endMs > nowMs
}

export function isOutdated(plan: ServicePlan, { standing }: Pick<PhasedSlot, 'standing'>): boolean {
  return standing.some((task) => plan.isDirty(task) || plan.isOutdatedMigration(task))
}

/**
 * An update is done with a slot as soon as no outdated task runs there: if the new task fails, the restart policy replaces it. A rollback
 * is done only when a task with the restored spec runs, unless the restart policy had stopped the slot before.
 */
export function outcomeOf(plan: ServicePlan, slot: PhasedSlot): Outcome {
  const { phase, standing } = slot
  if (phase.kind === 'busy' || (phase.kind === 'due' && plan.isDirty(phase.task))) return 'awaited'
  const clean = standing.filter((task) => !plan.isDirty(task))
  if (clean.some((task) => isComing(plan, slot, task)) || awaitedListener(plan, slot)) return 'awaited'
  const keepsOld = standing.some((task) => isRunning(task) && !clean.includes(task))
  const runs = clean.some(isRunning)
  if (!keepsOld && (runs || !isRollingBack(plan.service) || rests(plan, slot))) return 'done'
  if (runs || slot.surplus.length > 0) return 'awaited'
  const next = newest(clean.filter(isLive))
  return !next || (next.failures ?? 0) >= FAILURES_IN_A_LOOP || isOverdue(plan, next) ? 'failing' : 'awaited'
}

/** Whether the task is starting in place of one that this update, an earlier one or a move has stopped. */
function isComing(plan: ServicePlan, slot: Slot, task: Task): boolean {
  if (!isStarting(task)) return false
  if (isOfUpdate(plan, task)) return !awaitsTurn(slot, task) && !isAbandoned(plan, task)
  const isPlanned = task.turnAt !== undefined || task.origin?.kind === 'update'
  return isPlanned && !isBeforeTurn(task) && !hasNoNode(task) && plan.settings.failureAction !== 'continue'
}

/** Whether the slot may stay without a running task: its tasks have completed, or they have ended and this update has created none. */
function rests(plan: ServicePlan, slot: PhasedSlot): boolean {
  if (slot.standing.every((task) => task.status.state === 'complete')) return true
  return slot.standing.every(hasEnded) && !lastOfUpdate(plan, slot)
}
