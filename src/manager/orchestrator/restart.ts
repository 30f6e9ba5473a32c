// Replaces a task that has ended or lost its node, which needs no turn.

import type { Task, TaskOrigin, Turn } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { hasLostNetwork } from '../tasks/pods.ts'
import { failuresWith, restartDelayMs } from '../tasks/restart-backoff.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isJob } from '../tasks/service-settings.ts'
import { hasEnded, isLive, type Slot } from '../tasks/slots.ts'
import { awaitsTurn, isDelayed } from './handover.ts'
import type { NewTask } from './new-task.ts'
import { failsWithOldVersion, versionBeforeTry } from './other-version.ts'
import type { ServicePlan } from './service-plan.ts'
import { isStopping } from './start.ts'
import { inherited, obeysRestartPolicy, originOf } from './successor.ts'
import { oneShotNote } from './update-failures.ts'

type Cause =
  /** Its node is down or removed, or the task whose network it shared has stopped. */
  | 'lost'
  /** Its node cannot keep it, and it serves nobody: it has ended, or belongs to a job. */
  | 'move'
  /** A reboot or a restart of the engine has ended it. */
  | 'reboot'
  /** Its node has rejected it, and another one has not tried yet. */
  | 'retry'
  | 'end'

function causeOf(plan: ServicePlan, task: Task): Cause | undefined {
  if (plan.hasLostNode(task) || hasLostNetwork(task)) return 'lost'
  if (!hasEnded(task)) return isJob(plan.service.spec) && plan.mustMove(task) ? 'move' : undefined
  if (plan.mustMove(task)) return 'move'
  if (plan.retriesElsewhere(task)) return 'retry'
  // A task that has failed before its start time, for example because its image is missing, is replaced only at that time.
  if (isDelayed(plan, task)) return undefined
  return task.status.cause?.EndedByNode ? 'reboot' : 'end'
}

export function needsRestart(plan: ServicePlan, task: Task): boolean {
  return isLive(task) && causeOf(plan, task) !== undefined
}

/** Stops the task and, if the restart policy allows it, creates the next one. A task that needs no restart gives way to the new version. */
export function restart(plan: ServicePlan, slot: Slot, task: Task): void {
  const oldVersion = versionBeforeTry(plan, slot, task)
  const found = causeOf(plan, task)
  const cause = found === 'retry' && oldVersion ? 'end' : (found ?? 'end')
  const isOwed = cause === 'move' && !hasEnded(task) && !obeysRestartPolicy(plan.reasonToMove(task))
  const restarts = isOwed || shouldRestart(plan.service, task, slot.tasks)
  const triesNew = !found || (cause !== 'retry' && failsWithOldVersion(plan, task, restarts))
  const stop = plan.stop(task, 'shutdown', cause === 'retry' ? { isRetriedElsewhere: true } : {})
  if (triesNew) plan.add(plan.create(requestAfter(plan, slot, task, cause)), ...stop)
  else if (restarts) plan.add(plan.create(requestAfter(plan, slot, task, cause), oldVersion ?? task), ...stop)
  else plan.add(...stop)
}

function requestAfter(plan: ServicePlan, slot: Slot, task: Task, cause: Cause): Omit<NewTask, 'id'> {
  const backoff = backoffAfter(plan, task, cause)
  const origin = originAfter(plan, task, cause)
  const followsPredecessor = awaitsTurn(slot, task)
  // With start-first, a task that has been told to start has not waited for the earlier ones, and neither does the next.
  const hasOverlapped = plan.startsFirst && task.desiredState !== 'ready' && cause !== 'retry'
  const stopped = slot.tasks.filter((one) => one === task || !(isLive(one) || hasOverlapped))
  // A job may have to wait for a silent node.
  const waits =
    followsPredecessor || backoff.startAfter || isJob(plan.service.spec) || stopped.some((one) => isStopping(plan, one))
  const { nodeId } = slot
  const desiredState = waits ? 'ready' : 'running'
  const turn = origin.updateId ? turnAfter(plan, task, cause) : undefined
  return { slot: slot.slot, nodeId, desiredState, ...backoff, followsPredecessor, origin, turn }
}

/** A slot keeps its turn through the loss of a node, which may return. One that gets the new version by a restart takes a turn too. */
function turnAfter(plan: ServicePlan, task: Task, cause: Cause): Turn | undefined {
  const mayReturn = cause !== 'move' && plan.node(task.nodeId)?.spec.Availability === 'active'
  return mayReturn && !plan.isDirty(task) ? task.turn : 'while-placed'
}

/** The delay slows down a program that keeps failing. After a reboot, or for another version, it would only keep the service away. */
function backoffAfter(plan: ServicePlan, task: Task, cause: Cause): Required<Pick<NewTask, 'failures' | 'startAfter'>> {
  if (plan.changesVersion(task)) return { failures: 0, startAfter: '' }
  if (cause !== 'end') {
    const startAfter = cause === 'retry' && isDelayed(plan, task) ? task.startAfter : ''
    return { failures: task.failures ?? 0, startAfter }
  }
  const failures = failuresWith(plan.service, task)
  const delayMs = restartDelayMs(plan.service, task, failures, plan.fraction())
  return { failures, startAfter: delayMs > 0 ? formatTime(plan.nowMs + delayMs) : '' }
}

function originAfter(plan: ServicePlan, task: Task, cause: Cause): TaskOrigin {
  if (cause === 'move') return originOf(plan, task, plan.reasonToMove(task)!)
  return {
    kind: 'restart',
    predecessorId: task.id,
    ...inherited(plan, task, cause !== 'end'),
    ...oneShotNote(plan, task),
    ...((cause === 'lost' || cause === 'reboot') && { isAfterLostNode: true }),
    detail: detailOf(plan, task, cause),
  }
}

function detailOf(plan: ServicePlan, task: Task, cause: Cause): string {
  if (hasLostNetwork(task)) return `task ${task.joinedTaskId}, whose network it shared, has stopped`
  if (cause === 'lost') return `node ${task.nodeId} ${plan.node(task.nodeId) ? 'is down' : 'was removed'}`
  const error = withCause(task.status.error, task.status.cause, 'without-output')
  return `task ${task.id} ${task.status.state}${error ? `: ${error}` : ''}`
}
