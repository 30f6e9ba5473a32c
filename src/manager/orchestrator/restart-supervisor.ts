// Replaces tasks that have ended or lost their node, which needs no turn. Also says when a successor may start, and resets the failure
// count of tasks that run well.

import { isBeforeTurn, serves } from '../../api/convergence/slot-task.ts'
import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { RECOVERED_AFTER_MS } from '../../api/restart-settings.ts'
import { drainTimeMs } from '../../api/service-labels.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { endOfWait, endOfWatch } from '../loop/waits.ts'
import { hasLostNetwork } from '../tasks/pods.ts'
import { failuresWith, restartDelayMs } from '../tasks/restart-backoff.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isGlobal, isJob, stopGraceMs } from '../tasks/service-settings.ts'
import { awaitsNodeUntilMs } from '../tasks/silent-job.ts'
import { dueMs, hasEnded, isDown, isLive, isRunning, mayRun, type Slot } from '../tasks/slots.ts'
import { isPaused, runOf } from '../tasks/update-run.ts'
import { awaitsTurn, dismiss, handOver, isDelayed } from './handover.ts'
import type { NewTask } from './new-task.ts'
import { failsWithOldVersion, hasNodeOnlyWithNewVersion, takeBackSpare, versionBeforeTry } from './other-version.ts'
import type { ServicePlan } from './service-plan.ts'
import { inherited, obeysRestartPolicy, originOf } from './successor.ts'

/** Time for the engine to end a container that was killed after its grace period. After that, the successor starts anyway. */
const KILL_TIMEOUT_MS = 60_000

/** @returns true if the plan changes the slot; the caller must then leave the slot unchanged until the next pass */
export function superviseSlot(plan: ServicePlan, slot: Slot): boolean {
  if (dismissNewVersion(plan, slot) || takeBackSpare(plan, slot)) return true
  let changed = false
  let succeeded = false
  for (const task of slot.live) {
    const { done, ended, lostNode } = conditionOf(plan, task)
    if (done) continue
    if (!ended && !lostNode) {
      if (slot.live.length === 1 && hasNodeOnlyWithNewVersion(plan, task)) changed = restart(plan, slot, task, false)
      else if (task.desiredState !== 'ready')
        changed = (!slot.live.some(isBeforeTurn) && recover(plan, task)) || changed
      // The reconciler starts the tasks of services, because it knows which of them their slot needs.
      else if (isJob(plan.service.spec)) changed = startWhenDue(plan, slot, task) || changed
      continue
    }
    // A task that has failed before its start time, for example because its image is missing, is replaced only at that time.
    if (ended && !lostNode && isDelayed(plan, task) && !plan.retriesElsewhere(task)) continue
    // After an interrupted update, a slot may have two tasks. If the other task continues, this task needs no successor.
    if (succeeded || slot.live.some((other) => other !== task && makesRestartUnnecessary(plan, other))) {
      plan.add(...plan.stop(task, 'shutdown'))
    } else {
      // If an update begins in this pass, it counts the slots with an outdated task. This slot must be among them, so
      // its task is replaced only in the next pass.
      if (plan.isDirty(task) && runOf(plan.service).kind === 'beginning') continue
      succeeded = restart(plan, slot, task, lostNode)
    }
    changed = true
  }
  return changed
}

/**
 * In a slot that keeps its version, stops the new tasks that do not run. Otherwise they would take the place of the old task when it ends
 * or leaves its node.
 * @returns whether any task is stopped
 */
function dismissNewVersion(plan: ServicePlan, { live }: Slot): boolean {
  // An update that only waits may go on, and needs its new tasks then.
  const isAtStake = (task: Task): boolean =>
    hasEnded(task) ||
    (serves(task) && (isPaused(plan.service.updateStatus?.State) || plan.hasLostNode(task) || plan.mustMove(task)))
  if (live.length < 2 || !live.some((task) => isAtStake(task) && plan.keepsVersion(task))) return false
  const unwanted = live.filter((task) => !isRunning(task) && !task.hasKeptVersion && !plan.isDirty(task))
  for (const task of unwanted) plan.add(...dismiss(plan, task))
  return unwanted.length > 0
}

/**
 * Whether this task makes it unnecessary to restart another task of its slot. During a paused update, an old task that still serves is
 * enough, so the failed new task is not restarted beside it.
 */
function makesRestartUnnecessary(plan: ServicePlan, task: Task): boolean {
  const { done, ended, lostNode } = conditionOf(plan, task)
  if (done || ended || lostNode || plan.mustMove(task)) return false
  return !plan.changesVersion(task) || (isPaused(plan.service.updateStatus?.State) && serves(task))
}

interface Condition {
  /** True if the task belongs to a job and has completed. */
  readonly done: boolean
  readonly ended: boolean
  /** True if the task loses its place through no fault of its own: because of its node, or of its pod. */
  readonly lostNode: boolean
}

function conditionOf(plan: ServicePlan, task: Task): Condition {
  const done = isJob(plan.service.spec) && task.status.state === 'complete'
  const ended = hasEnded(task)
  // A job serves nobody, so its tasks take no turns.
  const moves = (ended || isJob(plan.service.spec)) && plan.mustMove(task)
  return { done, ended, lostNode: moves || plan.hasLostNode(task) || hasLostNetwork(task) }
}

/** @returns true if the plan resets the task's failure count */
function recover(plan: ServicePlan, task: Task): boolean {
  if (!task.failures || !isRunning(task)) return false
  const atMs = endOfWait(parseTime(task.meta.updatedAt), RECOVERED_AFTER_MS, plan.nowMs)
  if (atMs > plan.nowMs) {
    plan.requeueAt(atMs)
    return false
  }
  plan.add(plan.update(task, { failures: 0 }))
  return true
}

/**
 * Stops the task and, if the restart policy allows it, creates a successor. If the successor gets another
 * version, it starts without delay, because failures of the old spec do not count. For example, a
 * rollback starts at once.
 * @returns whether the task gets a successor
 */
function restart(plan: ServicePlan, slot: Slot, task: Task, lostNode: boolean): boolean {
  const move = lostNode && !plan.hasLostNode(task) && !hasLostNetwork(task) ? plan.reasonToMove(task) : undefined
  const isOwed = move !== undefined && !obeysRestartPolicy(move) && !hasEnded(task)
  const restarts = isOwed || shouldRestart(plan.service, task, slot.tasks)
  const oldVersion = versionBeforeTry(plan, slot, task)
  const isRetry = !oldVersion && plan.retriesElsewhere(task)
  // A task that has neither ended nor lost its node comes here only because its version finds no node.
  const triesNew = (!lostNode && !hasEnded(task)) || (!isRetry && failsWithOldVersion(plan, task, restarts))
  const stop = plan.stop(task, 'shutdown', isRetry ? { isRetriedElsewhere: true } : {})
  if (!restarts && !triesNew) {
    plan.add(...stop)
    return false
  }
  const { failures, startAfter } = backoffAfter(plan, task, lostNode ? 'lost-node' : isRetry ? 'retry' : 'end')
  const followsPredecessor = awaitsTurn(slot, task)
  // A task that never started may have been waiting for another task to stop. Its successor must then wait too.
  const awaited = task.desiredState === 'ready' && plan.preparesFirst ? slot.tasks.filter((one) => !isLive(one)) : []
  const mayAwaitNode = isJob(plan.service.spec) && (lostNode || task.desiredState === 'ready')
  const startsAtOnce =
    !followsPredecessor &&
    !mayAwaitNode &&
    startAfter === '' &&
    ![task, ...awaited].some((one) => isStopping(plan, one))
  const successor = plan.create(
    {
      slot: slot.slot,
      nodeId: isGlobal(plan.service.spec) ? task.nodeId : '',
      desiredState: startsAtOnce ? plan.runningState : 'ready',
      startAfter,
      failures,
      followsPredecessor,
      origin: move
        ? originOf(plan, task, move)
        : {
            kind: 'restart',
            predecessorId: task.id,
            ...inherited(plan, task, lostNode || isRetry),
            ...((lostNode || task.status.cause?.EndedByNode) && { isAfterLostNode: true }),
            detail: reasonOf(plan, task, lostNode),
          },
    },
    triesNew ? undefined : (oldVersion ?? task),
  )
  plan.add(successor, ...stop)
  return true
}

function backoffAfter(
  plan: ServicePlan,
  task: Task,
  cause: 'end' | 'lost-node' | 'retry',
): Required<Pick<NewTask, 'failures' | 'startAfter'>> {
  if (plan.changesVersion(task)) return { failures: 0, startAfter: '' }
  // The delay slows down a program that keeps failing. After a reboot it would only keep the service away for longer.
  if (cause !== 'end' || task.status.cause?.EndedByNode) {
    const startAfter = cause === 'retry' && isDelayed(plan, task) ? task.startAfter : ''
    return { failures: task.failures ?? 0, startAfter }
  }
  const failures = failuresWith(plan.service, task)
  const delayMs = restartDelayMs(plan.service, task, failures, plan.fraction())
  return { failures, startAfter: delayMs > 0 ? formatTime(plan.nowMs + delayMs) : '' }
}

function reasonOf(plan: ServicePlan, task: Task, lostNode: boolean): string {
  if (hasLostNetwork(task)) return `task ${task.joinedTaskId}, whose network it shared, has stopped`
  if (lostNode) return `node ${task.nodeId} ${plan.node(task.nodeId) ? 'is down' : 'was removed'}`
  const error = withCause(task.status.error, task.status.cause, 'without-output')
  return `task ${task.id} ${task.status.state}${error ? `: ${error}` : ''}`
}

/** Whether the task may still be running, and its end will be reported: by its worker or, while its machine shuts down, by swarmd-net. */
function isStopping(plan: ServicePlan, task: Task): boolean {
  const node = plan.node(task.nodeId)
  return mayRun(task) && (!isDown(node) || node?.stoppingTaskIds?.includes(task.id) === true)
}

/**
 * The time at which the successor starts even if no worker has reported the end of its predecessors. It allows for their drain time,
 * `pre_stop` hook and grace period, and for some time to kill them.
 */
export function startsAtLatestMs(successor: Task, predecessors: readonly Task[]): number {
  const stopMs = (task: Task) =>
    drainTimeMs(task.serviceLabels) + hookTimeMs(task.serviceLabels, ['pre_stop']) + stopGraceMs(task.spec)
  return dueMs(successor) + Math.max(0, ...predecessors.map(stopMs)) + KILL_TIMEOUT_MS
}

/** Raises the task's desired state from READY to RUNNING when its delay is over and the previous tasks have stopped. */
export function startWhenDue(plan: ServicePlan, slot: Slot, task: Task): boolean {
  if (isDelayed(plan, task)) return false
  // The successor need not wait for its turn any more: the old task has ended by itself, or something else has stopped it.
  if (isBeforeTurn(task)) {
    plan.add(...handOver(plan, [], task))
    return true
  }
  const silentUntilMs = awaitsNodeUntilMs(slot.tasks, (id) => plan.node(id), plan.nowMs)
  if (silentUntilMs !== undefined) {
    plan.requeueAt(silentUntilMs)
    return false
  }
  const unended = slot.tasks.filter((one) => !isLive(one) && isStopping(plan, one))
  // A node without its engine cannot stop the container. The container gets no traffic, so wait for it only if it writes to a mount.
  if (unended.some((one) => writesToMount(one) && plan.node(one.nodeId)?.description.EngineOutage)) return false
  const stopping = unended.filter((one) => writesToMount(one) || !plan.node(one.nodeId)?.description.EngineProblem)
  const latestMs = endOfWatch(dueMs(task), startsAtLatestMs(task, stopping) - dueMs(task), plan)
  if (stopping.length > 0 && latestMs > plan.nowMs) {
    plan.requeueAt(latestMs)
    return false
  }
  plan.add(plan.update(task, { desiredState: plan.runningState }))
  return true
}
