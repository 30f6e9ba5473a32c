// Finds a new task that listens on none of its published or routed ports, although the version before it did. Its update waits for it.

import { oldestFirst } from '../../api/convergence/slot-task.ts'
import { CLOSED_NOTICE_MS, isClosed, mayBeClosed } from '../../api/listening.ts'
import type { Task, UpdateProgress } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import { isLive, isRunning, newest, type StandingSlot, slotKey } from '../tasks/slots.ts'
import { progressOf } from '../tasks/update-run.ts'
import type { ServicePlan } from './service-plan.ts'
import { awaitedListener } from './update-outcome.ts'

export interface Obstacle {
  readonly kind: NonNullable<UpdateProgress['waitsFor']>
  readonly text: string
  readonly slot?: string
  /** The wait is for a task that the update must not end. */
  readonly mayBeMigrating?: boolean
}

export interface ClosedTask {
  readonly task: Task
  /** Whether it has taken so long that the update says so. */
  readonly isLate: boolean
}

/**
 * The oldest such task. One that is still starting counts only when it is late, because until then the parallelism limits the update. If
 * that time is ahead, the plan schedules another pass for it.
 */
export function closedTask(plan: ServicePlan, slots: readonly StandingSlot[]): ClosedTask | undefined {
  const isNew = (task: Task): boolean => !plan.isDirty(task)
  // A worker lets such a task run if it may be waiting for an old task's lock. It has to listen once that task is stopped.
  const mayAwaitLock = (task: Task): boolean =>
    isRunning(task) &&
    task.publicPorts?.mayAwaitLock === true &&
    (task.publicPorts.mayStandBy === true || slots.some(({ live }) => live.includes(task) && !live.every(isNew)))
  const holds = (task: Task): boolean => isNew(task) && mayBeClosed(task) && !mayAwaitLock(task)
  // The wait for a slot goes on through restarts of its tasks, until a new one there has passed.
  const key = progressOf(plan.service)?.waitsForSlot
  const ofSlot = slots.find(({ tasks }) => tasks.some((task) => slotKey(task) === key))?.tasks ?? []
  const last = newest(ofSlot.filter((task) => isNew(task) && task.desiredState !== 'remove'))
  const awaited = last && holds(last) ? last : undefined
  const closed = slots
    .flatMap(({ standing }) => standing.filter(isClosed))
    .filter((task) => isLive(task) && holds(task))
    .sort(oldestFirst)
  const late = awaited ?? closed.find((task) => isLate(plan, task))
  const task = late ?? closed.find(isRunning)
  return task && { task, isLate: task === late }
}

/** Names a new task that has run for a while without listening. Clients give up on an update that shows no change and no reason. */
export function lateListener(plan: ServicePlan, slots: readonly StandingSlot[]): Obstacle | undefined {
  const task = slots.flatMap((slot) => awaitedListener(plan, slot) ?? []).find((one) => isLate(plan, one))
  return task && { kind: 'listener', text: `the new task of ${plan.slotName(task)} does not listen yet` }
}

function isLate(plan: ServicePlan, task: Task): boolean {
  const atMs = endOfWait(parseTime(task.settledAt ?? task.meta.updatedAt), CLOSED_NOTICE_MS, plan.nowMs)
  if (atMs > plan.nowMs) plan.requeueAt(atMs)
  return atMs <= plan.nowMs
}
