// Says when a task that was created as `ready` may start.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { drainTimeMs } from '../../api/service-labels.ts'
import { endOfWatch } from '../loop/waits.ts'
import { stopGraceMs } from '../tasks/service-settings.ts'
import { awaitsNodeUntilMs } from '../tasks/silent-job.ts'
import { dueMs, isDown, isLive, mayRun, type Slot } from '../tasks/slots.ts'
import { handOver, isDelayed } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'

/** Time for the engine to end a container that was killed after its grace period. After that, the successor starts anyway. */
const KILL_TIMEOUT_MS = 60_000

/** The desired state of a new task in a vacant slot. After a short drain or scale down, the last task may still be stopping. */
export function firstState(plan: ServicePlan, history: readonly Task[]): 'ready' | 'running' {
  return history.some((task) => isStopping(plan, task)) && !plan.startsFirst ? 'ready' : 'running'
}

/** Raises the task's desired state from READY to RUNNING when its delay is over and the previous tasks have stopped. */
export function startWhenDue(plan: ServicePlan, slot: Slot, task: Task): void {
  if (isDelayed(plan, task)) return
  // The old task has ended by itself, or something else has stopped it.
  if (isBeforeTurn(task)) plan.add(...handOver(plan, task, 'while-placed'))
  else if (!awaitsPredecessors(plan, slot, task)) plan.add(plan.update(task, { desiredState: plan.runningState }))
}

function awaitsPredecessors(plan: ServicePlan, { tasks }: Slot, task: Task): boolean {
  if (plan.isBefore(awaitsNodeUntilMs(tasks, (id) => plan.node(id), plan.nowMs) ?? 0)) return true
  const unended = tasks.filter((one) => !isLive(one) && isStopping(plan, one))
  // A node without its engine cannot stop the container. The container gets no traffic, so wait for it only if it writes to a mount.
  if (unended.some((one) => writesToMount(one) && plan.node(one.nodeId)?.description.EngineOutage)) return true
  const stopping = unended.filter((one) => writesToMount(one) || !plan.node(one.nodeId)?.description.EngineProblem)
  const limitMs = startsAtLatestMs(task, stopping) - dueMs(task)
  return stopping.length > 0 && plan.isBefore(endOfWatch(dueMs(task), limitMs, plan))
}

/** Whether the task may still be running, and its end will be reported: by its worker or, while its machine shuts down, by swarmd-net. */
export function isStopping(plan: ServicePlan, task: Task): boolean {
  const node = plan.node(task.nodeId)
  return mayRun(task) && (!isDown(node) || node?.stoppingTaskIds?.includes(task.id) === true)
}

/**
 * The time at which the successor starts even if no worker has reported the end of its predecessors. It allows for their drain time,
 * `pre_stop` hook and grace period, and for some time to kill them.
 */
export function startsAtLatestMs(successor: Task, predecessors: readonly Task[]): number {
  const stopMs = (task: Task): number =>
    drainTimeMs(task.serviceLabels) + hookTimeMs(task.serviceLabels, ['pre_stop']) + stopGraceMs(task.spec)
  return dueMs(successor) + Math.max(0, ...predecessors.map(stopMs)) + KILL_TIMEOUT_MS
}
