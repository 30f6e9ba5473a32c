// Decides whether an update has to hold: it stops no further serving task while a new one is down. The user's settings win: with the
// failure action `continue` or with all slots at once it never holds, and the allowed ratio of slots may be down.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import { hasNoNode } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'
import { currentUpdateSettings } from './service-settings.ts'
import { hasEnded, isLive, isRunning, newest, type StandingSlot } from './slots.ts'
import { exitsOnPurpose } from './update-failures.ts'
import { progressOf } from './update-run.ts'

/** The new task for which the update holds; undefined if it may go on. */
export function holdingTask(plan: ServicePlan, slots: readonly StandingSlot[]): Task | undefined {
  const { failureAction, parallelism, maxFailureRatio } = currentUpdateSettings(plan.service)
  if (failureAction === 'continue' || !Number.isFinite(parallelism)) return undefined
  const down = slots.flatMap((slot) => downTask(plan, slot) ?? [])
  const total = progressOf(plan.service)?.totalSlots ?? slots.length
  return total > 0 && down.length / total > maxFailureRatio ? down[0] : undefined
}

/** A task's first start is no outage: the updater counts it against the parallelism. */
function downTask(plan: ServicePlan, { standing, tasks }: StandingSlot): Task | undefined {
  const last = newest(standing)
  if (!last || !isLive(last) || standing.some(serves) || plan.isDirty(last)) return undefined
  // A task without a node may need the room that the update has yet to free.
  if (hasNoNode(last) || (!isRunning(last) && !hasEnded(last) && last.origin?.kind !== 'restart')) return undefined
  const ended = hasEnded(last) ? last : tasks.find(({ id }) => id === last.origin?.predecessorId)
  return !isRunning(last) && ended?.status.state === 'complete' && exitsOnPurpose(plan) ? undefined : last
}
