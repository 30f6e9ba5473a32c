// Stop-first replacement of a running task, whatever its reason. The successor is created first, with the desired state
// `ready`. Its node pulls the image and creates the container, and only then does the old task stop. So no replica is lost if a successor
// cannot be prepared.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { isFromTheFuture } from '../loop/waits.ts'
import type { Change } from '../store/types.ts'
import { startsAtMs } from '../tasks/restart-backoff.ts'
import { hasEnded, isLive, isRunning, type Slot } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'

/**
 * How far a successor is prepared. `needs-end` means that it needs the old task's address or resources, so it cannot be prepared further
 * until that task ends.
 */
export type Preparation = 'prepared' | 'needs-end' | 'preparing' | 'no-node' | 'no-image'

export function preparationOf(plan: ServicePlan, successor: Task): Preparation {
  if (plan.needsEndOfPredecessor(successor)) {
    const image = plan.imageFor(successor)
    return typeof image === 'object' ? 'no-image' : image === 'fetching' ? 'preparing' : 'needs-end'
  }
  if (hasNoNode(successor)) return 'no-node'
  if (!plan.preparesFirst) return 'prepared'
  const isCreated = compareTaskStates(successor.status.state, 'ready') >= 0 && !hasEnded(successor)
  return isCreated && !isDelayed(plan, successor) ? 'prepared' : 'preparing'
}

/** Whether the successor is prepared and only waits for its turn to replace the old task. */
export function isPrepared(plan: ServicePlan, successor: Task): boolean {
  const stage = preparationOf(plan, successor)
  return stage === 'prepared' || stage === 'needs-end'
}

/** Whether the scheduler has tried to place the task and found no node. */
export function hasNoNode({ status }: Task): boolean {
  return status.state === 'pending' && status.error !== ''
}

/** Whether the task must not start yet, because the old task of its slot has not been told to stop. */
export function awaitsTurn(slot: Slot, task: Task): boolean {
  return isBeforeTurn(task) && slot.live.some((other) => other !== task && isRunning(other))
}

/** Whether an outdated task was told to stop while its node was up and active, and its end has not been reported. */
export function isStoppedForUpdate(plan: ServicePlan, task: Task): boolean {
  if (isLive(task) || isUnknown(task) || task.status.state !== 'running') return false
  return plan.node(task.nodeId)?.spec.Availability === 'active' && plan.isDirty(task)
}

/** Stops the old tasks. A later pass starts the successor when they have ended. */
export function handOver(plan: ServicePlan, old: readonly Task[], successor: Task): readonly Change[] {
  const stops = old.flatMap((task) => plan.stop(task, 'shutdown'))
  if (!isBeforeTurn(successor)) return stops
  // Choose again on which ports the successor must listen: new tasks of other slots may show by now that the new version uses other ones.
  return [...stops, plan.update(plan.withPorts(successor), { turnAt: formatTime(plan.nowMs) })]
}

/** Stops a task that its slot does not need. If the task is a successor that never got to start, it is removed, and not kept as history. */
export function dismiss(plan: ServicePlan, task: Task): readonly Change[] {
  return plan.stop(task, isBeforeTurn(task) && !hasEnded(task) ? 'remove' : 'shutdown')
}

/**
 * Whether the task's start time is still ahead; the plan then schedules another pass for that time. If the clock was set back after the
 * task's creation, the start time is ignored, because it may be hours away.
 */
export function isDelayed(plan: ServicePlan, task: Task): boolean {
  if (task.desiredState !== 'ready' || isFromTheFuture(parseTime(task.meta.createdAt), plan.nowMs)) return false
  const atMs = startsAtMs(plan.service, task)
  if (atMs > plan.nowMs) plan.requeueAt(atMs)
  return atMs > plan.nowMs
}
