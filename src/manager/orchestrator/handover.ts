// Stop-first replacement of a running task, whatever its reason. The successor is created first, with the desired state
// `ready`. Its node pulls the image and creates the container, and only then does the old task stop. So no replica is lost if a successor
// cannot be prepared.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Task, Turn } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { isFromTheFuture } from '../loop/waits.ts'
import type { Change } from '../store/types.ts'
import { startsAtMs } from '../tasks/restart-backoff.ts'
import { hasEnded, hasNoNode, isLive, mayRun, type Slot } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'

/** How far a successor is prepared, or why its image could not be pulled. */
export type Preparation = 'prepared' | 'preparing' | 'no-node' | { readonly failed: string }

export function preparationOf(plan: ServicePlan, successor: Task): Preparation {
  // It needs the old task's address or resources, so only its image can be prepared.
  if (plan.needsEndOfPredecessor(successor)) {
    const image = plan.imageFor(successor)
    return typeof image === 'object' ? image : image === 'fetching' ? 'preparing' : 'prepared'
  }
  if (hasNoNode(successor)) return 'no-node'
  return compareTaskStates(successor.status.state, 'ready') >= 0 && !hasEnded(successor) && !isDelayed(plan, successor)
    ? 'prepared'
    : 'preparing'
}

/** Whether the successor only waits for its turn. */
export function isPrepared(plan: ServicePlan, successor: Task): boolean {
  return preparationOf(plan, successor) === 'prepared'
}

/** Whether the task must not start yet, because the old task of its slot has not been told to stop. */
export function awaitsTurn(slot: Slot, task: Task): boolean {
  return isBeforeTurn(task) && slot.live.some((other) => other !== task && mayRun(other))
}

/** Whether an outdated task was told to stop while its node was up and active, and its end has not been reported. */
export function isStoppedForUpdate(plan: ServicePlan, task: Task): boolean {
  if (isLive(task) || isUnknown(task) || task.status.state !== 'running') return false
  return plan.node(task.nodeId)?.spec.Availability === 'active' && plan.isDirty(task)
}

/** Gives a prepared successor its turn. A later pass starts it, when the old task has ended. */
export function handOver(plan: ServicePlan, successor: Task, turn: Turn): readonly Change[] {
  // Choose again on which ports the successor must listen: new tasks of other slots may show by now that the new version uses other ones.
  return isBeforeTurn(successor)
    ? [plan.update(plan.withPorts(successor), { turn, turnAt: formatTime(plan.nowMs) })]
    : []
}

/** Stops a task that its slot does not need. If the task is a successor that never got to start, it is removed, and not kept as history. */
export function dismiss(plan: ServicePlan, task: Task): readonly Change[] {
  return plan.stop(task, isBeforeTurn(task) && !hasEnded(task) ? 'remove' : 'shutdown')
}

/** Whether the task's start time is ahead. If the clock was set back since its creation, that time may be hours away, and is ignored. */
export function isDelayed(plan: ServicePlan, task: Task): boolean {
  if (task.desiredState !== 'ready' || isFromTheFuture(parseTime(task.meta.createdAt), plan.nowMs)) return false
  return plan.isBefore(startsAtMs(plan.service, task))
}
