// Restarts tasks: replaces tasks that have ended or lost their node, starts the successors when their delay is over, and resets the failure
// count of tasks that run well.

import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import type { Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { drainTimeMs } from '../../api/service-labels.ts'
import { formatTime, parseTime } from '../../lib/clock.ts'
import { endOfWait, endOfWatch, isFromTheFuture } from '../loop/waits.ts'
import { failuresWith, RECOVERED_AFTER_MS, restartDelayMs, startsAtMs } from './restart-backoff.ts'
import { shouldRestart } from './restart-policy.ts'
import type { ServicePlan } from './service-plan.ts'
import { isGlobal, isJob, stopGraceMs } from './service-settings.ts'
import { hasEnded, isDown, isInvalidNode, isLive, isRunning, mayRun, type Slot } from './slots.ts'
import { runOf } from './update-run.ts'

/** Time for the engine to end a container that was killed after its grace period. After that, the successor starts anyway. */
const KILL_TIMEOUT_MS = 60_000

/** @returns true if the plan changes the slot; the caller must then leave the slot unchanged until the next pass */
export function superviseSlot(plan: ServicePlan, slot: Slot): boolean {
  let changed = false
  let succeeded = false
  const delayed: Task[] = []
  for (const task of slot.live) {
    const { done, ended, lostNode } = conditionOf(plan, task)
    if (done) continue
    if (!ended && !lostNode) {
      if (task.desiredState === 'ready') changed = startWhenDue(plan, slot, task) || changed
      else changed = recover(plan, task) || changed
    } else if (!ended && movesFirst(plan, slot, task)) {
      changed = moveFirst(plan, slot, task) || changed
    } else if (ended && !lostNode && isDelayed(plan, task)) {
      // The task failed before its start time, for example because its image is missing. It is replaced only at its
      // start time.
      delayed.push(task)
    } else {
      // After an interrupted update, a slot may have two tasks. If the other task continues, this task needs no successor.
      if (succeeded || slot.live.some((other) => other !== task && standsInFor(plan, other))) {
        plan.add(...plan.stop(task, 'shutdown'))
      } else {
        // If an update begins in this pass, it counts the slots with an outdated task. This slot must be among them, so
        // its task is replaced only in the next pass.
        if (plan.isDirty(task) && runOf(plan.service).kind === 'beginning') continue
        succeeded = restart(plan, slot, task, lostNode)
      }
      changed = true
    }
  }
  return waitForOne(plan, slot, delayed, succeeded) || changed
}

/**
 * Keeps a slot from getting several successors. The tasks in `delayed` have failed during their restart delay. The one whose delay ends
 * first gets a successor then, unless the slot already has a working task. The others are stopped.
 * @returns whether any task is stopped
 */
function waitForOne(plan: ServicePlan, slot: Slot, delayed: readonly Task[], succeeded: boolean): boolean {
  const atMs = (task: Task) => startsAtMs(plan.service, task)
  const [next, ...others] = delayed.filter((task) => !plan.isDirty(task)).toSorted((a, b) => atMs(a) - atMs(b))
  const isTaken = succeeded || slot.live.some((one) => standsInFor(plan, one))
  const superfluous = isTaken && next ? [next, ...others] : others
  for (const task of superfluous) plan.add(...plan.stop(task, 'shutdown'))
  for (const task of delayed) if (!superfluous.includes(task)) plan.lookAgainAt(atMs(task))
  return superfluous.length > 0
}

/** Whether the task has the current spec and runs or will run, so that the slot's other tasks need no successor. */
function standsInFor(plan: ServicePlan, task: Task): boolean {
  const { done, ended, lostNode } = conditionOf(plan, task)
  return !done && !ended && !lostNode && !plan.isDirty(task)
}

interface Condition {
  /** a job's task that has completed */
  readonly done: boolean
  readonly ended: boolean
  readonly lostNode: boolean
}

function conditionOf(plan: ServicePlan, task: Task): Condition {
  const done = isJob(plan.service.spec) && task.status.state === 'complete'
  return { done, ended: hasEnded(task), lostNode: plan.hasLostNode(task) }
}

function isDelayed(plan: ServicePlan, task: Task): boolean {
  return task.desiredState === 'ready' && isAhead(plan, task) && startsAtMs(plan.service, task) > plan.nowMs
}

/** @returns true if the plan resets the task's failure count */
function recover(plan: ServicePlan, task: Task): boolean {
  if (!task.failures || !isRunning(task)) return false
  const atMs = endOfWait(parseTime(task.meta.updatedAt), RECOVERED_AFTER_MS, plan.nowMs)
  if (atMs > plan.nowMs) {
    plan.lookAgainAt(atMs)
    return false
  }
  plan.add(plan.update(task, { failures: 0 }))
  return true
}

/**
 * Whether the task has a valid start time. If the clock was set back after the task's creation, the start time is not
 * valid, because it may be hours away.
 */
function isAhead(plan: ServicePlan, task: Task): boolean {
  return task.startAfter !== '' && !isFromTheFuture(parseTime(task.meta.createdAt), plan.nowMs)
}

/**
 * Stops the task and, if the restart policy allows it, creates a successor. If the service's spec has changed since the
 * task was created, the successor starts without delay, because failures of the old spec do not count. For example, a
 * rollback starts at once.
 * @returns whether the task gets a successor
 */
function restart(plan: ServicePlan, slot: Slot, task: Task, lostNode: boolean): boolean {
  const stop = plan.stop(task, 'shutdown')
  if (!shouldRestart(plan.service, task, slot.tasks)) {
    plan.add(...stop)
    return false
  }
  const afresh = plan.isDirty(task)
  const failures = afresh ? 0 : lostNode ? (task.failures ?? 0) : failuresWith(plan.service, task)
  const delayMs = lostNode || afresh ? 0 : restartDelayMs(plan.service, task, failures, plan.fraction())
  const startsAtOnce = delayMs === 0 && (hasEnded(task) || !isStopping(plan, task))
  const startAfter = delayMs > 0 ? formatTime(plan.nowMs + delayMs) : ''
  const successor = plan.create({
    slot: slot.slot,
    nodeId: isGlobal(plan.service.spec) ? task.nodeId : '',
    desiredState: startsAtOnce ? plan.runningState : 'ready',
    startAfter,
    failures,
    origin: {
      kind: 'restart',
      predecessorId: task.id,
      ...inherited(plan, task, lostNode),
      detail: reasonOf(plan, task, lostNode),
    },
  })
  plan.add(successor, ...stop)
  return true
}

/**
 * Returns the id of the update to which the task's successor belongs, if any. If the task is outdated, its successor
 * has the new spec and belongs to the current update, even if the update has not reached the slot yet. If a task of an
 * update loses its node before it has run, its successor belongs to the same update, so that the update waits for the
 * successor.
 */
function inherited(plan: ServicePlan, task: Task, lostNode: boolean): { readonly updateId?: string } {
  if (plan.isDirty(task)) {
    const run = runOf(plan.service)
    return run.kind === 'running' && run.id !== undefined ? { updateId: run.id } : {}
  }
  const updateId = task.origin?.updateId
  return lostNode && updateId !== undefined && task.settledAt === undefined ? { updateId } : {}
}

function reasonOf(plan: ServicePlan, task: Task, lostNode: boolean): string {
  if (lostNode) {
    const node = plan.node(task.nodeId)
    return `node ${task.nodeId} ${node ? (isDown(node) ? 'is down' : 'is drained') : 'was removed'}`
  }
  const error = withCause(task.status.error, task.status.cause, 'without-output')
  return `task ${task.id} ${task.status.state}${error ? `: ${error}` : ''}`
}

/** Whether the task may still run on a node that can report its end, or whose witness can. */
function isStopping(plan: ServicePlan, task: Task): boolean {
  const node = plan.node(task.nodeId)
  return mayRun(task) && (!isDown(node) || node?.stoppingTaskIds?.includes(task.id) === true)
}

/**
 * Returns when the successor starts at the latest. After the predecessors' drain time, pre_stop and grace period, and some time to kill them, the
 * successor starts even if no worker has reported their end.
 */
export function startsAtLatestMs(successor: Task, predecessors: readonly Task[]): number {
  const stopMs = (task: Task) =>
    drainTimeMs(task.serviceLabels) + hookTimeMs(task.serviceLabels, ['pre_stop']) + stopGraceMs(task.spec)
  return parseTime(successor.meta.createdAt) + Math.max(0, ...predecessors.map(stopMs)) + KILL_TIMEOUT_MS
}

/** Raises the task's desired state from READY to RUNNING when its delay is over and the previous tasks have stopped. */
function startWhenDue(plan: ServicePlan, slot: Slot, task: Task): boolean {
  const { nowMs } = plan
  const afterMs = startsAtMs(plan.service, task)
  if (isAhead(plan, task) && afterMs > nowMs) {
    plan.lookAgainAt(afterMs)
    return false
  }
  const stopping = slot.tasks.filter((one) => !isLive(one) && isStopping(plan, one))
  const createdMs = parseTime(task.meta.createdAt)
  const latestMs = endOfWatch(createdMs, startsAtLatestMs(task, stopping) - createdMs, plan)
  if (stopping.length > 0 && latestMs > nowMs) {
    plan.lookAgainAt(latestMs)
    return false
  }
  plan.add(plan.update(task, { desiredState: plan.runningState }))
  return true
}

/**
 * Whether a task on a drained node keeps running until its successor runs, because the service has the update order
 * start-first.
 */
function movesFirst(plan: ServicePlan, slot: Slot, task: Task): boolean {
  const { service } = plan
  if (slot.nodeId !== '' || isJob(service.spec) || isDown(plan.node(task.nodeId))) return false
  return plan.startsFirst && shouldRestart(service, task, slot.tasks)
}

function moveFirst(plan: ServicePlan, slot: Slot, task: Task): boolean {
  const successors = slot.live.filter((one) => one.nodeId === '' || !isInvalidNode(plan.node(one.nodeId)))
  if (successors.some(isRunning)) {
    plan.add(...plan.stop(task, 'shutdown'))
    return true
  }
  if (successors.length > 0) return false
  const origin = {
    kind: 'restart',
    predecessorId: task.id,
    ...inherited(plan, task, true),
    detail: reasonOf(plan, task, true),
  } as const
  const failures = plan.isDirty(task) ? 0 : (task.failures ?? 0)
  const request = { slot: slot.slot, nodeId: '', desiredState: plan.runningState, failures, origin }
  plan.add(plan.create(request), { kind: 'check', objectKind: 'task', id: task.id, expectedVersion: task.meta.version })
  return true
}
