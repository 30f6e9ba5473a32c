// Decides whether an update must hold. While one of its new tasks is down, an update stops no further task that serves. It never holds with
// the failure action `continue` or with unlimited parallelism, or while the share of slots that are down is within the allowed failure
// ratio.

import { slotCondition } from '../../api/convergence/slot-condition.ts'
import { serves } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import { currentUpdateSettings } from '../tasks/service-settings.ts'
import { isDown, isLive, isRunning, isStarting, type StandingSlot } from '../tasks/slots.ts'
import { progressOf } from '../tasks/update-run.ts'
import { hasNoNode } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'
import { exitsOnPurpose } from './update-failures.ts'

/** The new task that makes the update hold; undefined if the update may continue. */
export function holdingTask(plan: ServicePlan, slots: readonly StandingSlot[]): Task | undefined {
  const { failureAction, parallelism, maxFailureRatio } = currentUpdateSettings(plan.service)
  if (failureAction === 'continue' || !Number.isFinite(parallelism)) return undefined
  const down = slots.flatMap((slot) => downTask(plan, slot) ?? [])
  const total = progressOf(plan.service)?.totalSlots ?? slots.length
  return total > 0 && down.length / total > maxFailureRatio ? down[0] : undefined
}

/**
 * The slot's new task, if it is down. A task that is starting for the first time does not count, because the updater already counts it
 * against the parallelism.
 */
function downTask(plan: ServicePlan, { standing, tasks }: StandingSlot): Task | undefined {
  if (standing.length === 0 || standing.some(serves)) return undefined
  const { task, ended } = slotCondition(tasks, { nowMs: plan.nowMs, isNodeDown: (id) => isDown(plan.node(id)) })
  // A task without a node may need resources that the update has yet to free.
  if (!isLive(task) || plan.isDirty(task) || hasNoNode(task)) return undefined
  if (isStarting(task) && task.origin?.kind !== 'restart') return undefined
  return !isRunning(task) && ended?.status.state === 'complete' && exitsOnPurpose(plan) ? undefined : task
}
