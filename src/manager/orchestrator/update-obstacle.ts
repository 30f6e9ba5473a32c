// Finds the new task that holds up an update: one that is down, or lacks its port.

import { hasExited, isBeforeTurn, oldestFirst } from '../../api/convergence/slot-task.ts'
import type { Task, UpdateProgress } from '../../api/objects.ts'
import { CLOSED_NOTICE_MS, isClosed, mayBeClosed } from '../../api/tasks/listening.ts'
import { hasNoNode, isLive, isRunning, isStarting, newest } from '../tasks/slots.ts'
import { progressOf } from '../tasks/update-run.ts'
import type { ServicePlan } from './service-plan.ts'
import type { SlotRecord } from './slot-record.ts'
import { isExitNormal } from './update-failures.ts'

export interface Obstacle {
  readonly kind: NonNullable<UpdateProgress['waitsFor']>
  readonly text: string
  readonly slot?: string
  /** The wait is for a task that the update must not end. */
  readonly mayBeMigrating?: boolean
  /** for a port: how long the user lets the wait take */
  readonly statedMs?: number | undefined
}

export interface ClosedTask {
  readonly task: Task
  /** Whether it has taken so long that the update says so. */
  readonly isLate: boolean
}

/**
 * The oldest new task that listens on none of its published or routed ports, although the version before it did. One that is still starting
 * counts only when it is late, because until then the budget limits the update.
 */
export function closedTask(plan: ServicePlan, slots: readonly SlotRecord[]): ClosedTask | undefined {
  const isNew = (task: Task): boolean => !plan.isDirty(task)
  // A worker lets such a task run if it may be waiting for an old task's lock. It has to listen once that task is stopped.
  const mayAwaitLock = (task: Task): boolean =>
    isRunning(task) &&
    task.publicPorts?.mayAwaitLock === true &&
    (task.publicPorts.mayStandBy === true || slots.some(({ live }) => live.includes(task) && !live.every(isNew)))
  const isObstacle = (task: Task): boolean => isNew(task) && mayBeClosed(task) && !mayAwaitLock(task)
  // The wait for a slot goes on through restarts of its tasks, until a new one there has passed.
  const awaited = slots.find(({ key }) => key === progressOf(plan.service)?.waitsForSlot)?.tasks ?? []
  const last = newest(awaited.filter((task) => isNew(task) && task.desiredState !== 'remove'))
  if (last && isObstacle(last) && !isBeforeTurn(last)) return { task: last, isLate: true }
  const closed = slots.flatMap(({ live }) => live.filter(isClosed).filter(isObstacle)).sort(oldestFirst)
  const late = closed.find((task) => isLate(plan, task))
  const task = late ?? closed.find(isRunning)
  return task && { task, isLate: task === late }
}

/** The first new task that is down, if more are down than the failure ratio allows. */
export function downTask(plan: ServicePlan, slots: readonly SlotRecord[]): Task | undefined {
  const { failureAction, parallelism, maxFailureRatio } = plan.settings
  if (failureAction === 'continue' || parallelism === Infinity) return undefined
  const down = slots.filter((slot) => isDownWithNewVersion(plan, slot))
  const total = progressOf(plan.service)?.totalSlots ?? slots.length
  return total > 0 && down.length / total > maxFailureRatio ? down[0]?.next : undefined
}

function isDownWithNewVersion(plan: ServicePlan, { state, next, tasks }: SlotRecord): boolean {
  if (state === 'up' || !isLive(next) || plan.isDirty(next)) return false
  // A task without a node may need resources that the update has yet to free. A first start counts against the budget instead.
  if ((hasNoNode(next) && !next.failures) || (isStarting(next) && next.origin?.kind !== 'restart')) return false
  return isRunning(next) || newest(tasks.filter(hasExited))?.status.state !== 'complete' || !isExitNormal(plan)
}

export function isLate(plan: ServicePlan, task: Task): boolean {
  return !plan.isWithin(task.settledAt ?? task.meta.updatedAt, CLOSED_NOTICE_MS)
}
