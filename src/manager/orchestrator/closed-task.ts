// Finds a new task that listens on none of its published or routed ports, although the version before it did. Its update waits for it.

import { oldestFirst } from '../../api/convergence/slot-task.ts'
import { CLOSED_NOTICE_MS, isClosed } from '../../api/listening.ts'
import type { Task } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import { hasEnded, isDown, isLive, isRunning, type StandingSlot } from '../tasks/slots.ts'
import { progressOf } from '../tasks/update-run.ts'
import type { ServicePlan } from './service-plan.ts'

/** The oldest such task; undefined if there is none. */
export function closedTask(plan: ServicePlan, slots: readonly StandingSlot[]): Task | undefined {
  const holds = (task: Task): boolean => {
    // Its worker has let it run, because it may be waiting for the end of its predecessor.
    if (isRunning(task) && task.publicPorts?.mayAwaitLock) return false
    return isLive(task) && !hasEnded(task) && !plan.isDirty(task) && !isDown(plan.node(task.nodeId))
  }
  return slots.flatMap(({ standing }) => standing.filter(isClosed).filter(holds)).sort(oldestFirst)[0]
}

/**
 * Whether the update should say that it waits for the task. A starting task reports its ports only when it is late, but the only replica
 * runs at once. If the time has not come, the plan schedules another pass for it.
 */
export function isWorthNotice(plan: ServicePlan, task: Task): boolean {
  if (!isRunning(task) || progressOf(plan.service)?.waitsForTask === task.id) return true
  const atMs = endOfWait(parseTime(task.settledAt ?? task.meta.updatedAt), CLOSED_NOTICE_MS, plan.nowMs)
  if (atMs > plan.nowMs) plan.requeueAt(atMs)
  return atMs <= plan.nowMs
}
