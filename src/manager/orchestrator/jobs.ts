// Jobs: services whose tasks run to completion. A replicated job runs MaxConcurrent tasks at a time until TotalCompletions tasks have
// completed, each in its own slot; slots are numbered from 0, as Docker's clients expect. A global job completes once on every node,
// including nodes that join later. A new iteration of a job runs all tasks again.

import type { StepJob } from '../../api/hooks/step-job.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWatch } from '../loop/waits.ts'
import { nodeMeets, serviceConstraints } from '../tasks/constraint.ts'
import { currentRun, keptIterations } from '../tasks/job-runs.ts'
import { jobSize } from '../tasks/service-settings.ts'
import {
  hasEnded,
  isDown,
  isInvalidNode,
  isLive,
  isReadyAndActive,
  isStarting,
  mayRun,
  newest,
  type Slot,
  slotsOf,
} from '../tasks/slots.ts'
import { awaitsStart } from '../tasks/stopped-service.ts'
import { needsRestart, restart } from './restart.ts'
import type { ServicePlan } from './service-plan.ts'
import { startWhenDue } from './start.ts'

/** Returns the tasks of the current iteration, and stops all others except a migration. Tasks of recent runs are kept for their logs. */
function tasksOfRun(plan: ServicePlan, tasks: readonly Task[]): readonly Task[] {
  const iteration = plan.service.jobStatus?.iteration ?? 0
  const kept = keptIterations(plan.service)
  const current: Task[] = []
  for (const task of tasks) {
    if ((task.jobIteration ?? 0) === iteration) current.push(task)
    else if (plan.isRunningMigration(task)) continue
    else if (!kept.has(task.jobIteration ?? 0)) plan.add(...plan.stop(task, 'remove'))
    else if (!hasEnded(task)) plan.add(...plan.stop(task, 'shutdown'))
  }
  return current
}

/**
 * Whether the job is a migration and a task of an earlier run may still be running. Two runs must never overlap, so the next run waits even
 * for a task that a user has told to stop.
 */
function awaitsEarlierRun(plan: ServicePlan, tasks: readonly Task[]): boolean {
  const iteration = plan.service.jobStatus?.iteration ?? 0
  return tasks.some((task) => {
    if ((task.jobIteration ?? 0) === iteration || !mayRun(task)) return false
    return plan.isRunningMigration(task) || (!isDown(plan.node(task.nodeId)) && plan.isMigration)
  })
}

/**
 * Reconciles a job that must start no task. A running task may finish, because it may be a migration, unless its run was stopped or has
 * timed out.
 */
export function reconcileIdleJob(plan: ServicePlan, tasks: readonly Task[]): void {
  const isOver = currentRun(plan.service)?.outcome !== undefined
  for (const task of tasksOfRun(plan, tasks).filter(isLive)) {
    const mayFinish =
      !isOver &&
      compareTaskStates(task.status.state, 'starting') >= 0 &&
      !plan.hasLostNode(task) &&
      !plan.mustMove(task)
    if (plan.isRunningMigration(task)) startPrepared(plan, task)
    else if (!mayFinish && task.status.state !== 'complete') plan.add(...plan.stop(task, 'shutdown'))
  }
}

/** A server step is created as `ready`. */
function startPrepared(plan: ServicePlan, task: Task): void {
  if (task.desiredState === 'ready') startWhenDue(plan, slotsOf([task], false)[0]!, task)
}

/** A job serves nobody, so its tasks take no turns. */
function superviseSlot(plan: ServicePlan, slot: Slot): void {
  const task = slot.live.find(({ status }) => status.state !== 'complete')
  if (task && needsRestart(plan, task)) restart(plan, slot, task)
  else if (task?.desiredState === 'ready') startWhenDue(plan, slot, task)
}

export function reconcileReplicatedJob(plan: ServicePlan, tasks: readonly Task[]): void {
  const { maxConcurrent, totalCompletions } = jobSize(plan.service.spec)
  const used = new Set<number>()
  let completed = 0
  let active = 0
  let starting = 0
  for (const slot of slotsOf(tasksOfRun(plan, tasks), false)) {
    if (plan.isFull) return
    if (slot.live.length === 0 && awaitsStart(newest(slot.tasks)!) && !slot.tasks.some(hasCompleted)) continue
    // A slot counts as used even if its task has completed or has failed for good, so that it gets no other task in this iteration.
    used.add(slot.slot)
    superviseSlot(plan, slot)
    if (slot.live.some(isStarting)) starting++
    if (slot.tasks.some(hasCompleted)) completed++
    else if (slot.live.length > 0) active++
  }
  if (awaitsEarlierRun(plan, tasks)) return
  const open = totalCompletions - used.size
  const missing = Math.min(maxConcurrent - active, totalCompletions - completed - active, open)
  let slot = 0
  for (let made = 0; made < missing && !plan.isFull && !plan.isCrowded(starting + made); made++) {
    while (used.has(slot)) slot++
    used.add(slot)
    plan.add(plan.create({ slot, nodeId: '', desiredState: 'complete', origin: { kind: 'job' } }))
  }
}

function hasCompleted({ status }: Task): boolean {
  return status.state === 'complete'
}

export function reconcileGlobalJob(plan: ServicePlan, tasks: readonly Task[]): void {
  const slots = new Map(slotsOf(tasksOfRun(plan, tasks), true).map((slot) => [slot.nodeId, slot]))
  const constraints = serviceConstraints(plan.service.spec)
  const waits = awaitsEarlierRun(plan, tasks)
  for (const node of plan.nodes()) {
    if (plan.isFull) return
    const slot = slots.get(node.id)
    slots.delete(node.id)
    if (isInvalidNode(node) || slot?.live.some((task) => plan.reasonToMove(task)?.kind === 'label')) {
      for (const task of slot?.live.filter((one) => one.status.state !== 'complete') ?? []) {
        plan.add(...plan.stop(task, 'shutdown'))
      }
    } else if (slot && !isVacated(slot)) superviseSlot(plan, slot)
    else if (!waits && isReadyAndActive(node) && nodeMeets(node, constraints)) {
      plan.add(plan.create({ slot: 0, nodeId: node.id, desiredState: 'complete', origin: { kind: 'job' } }))
    }
  }
  for (const slot of slots.values()) for (const task of slot.tasks) plan.add(...plan.stop(task, 'remove'))
}

/**
 * Whether the slot's last task ended because of its node, for example because the node was drained, so that the node has to run the job
 * again.
 */
export function isVacated(slot: Slot): boolean {
  const last = newest(slot.tasks)
  return last !== undefined && !isLive(last) && ['shutdown', 'orphaned'].includes(last.status.state)
}

/**
 * The job of a `pre_start` step gets one task and never another, because a migration must not run twice. Only the job's time limit stops
 * the task: a drain waits for the task, and a disconnected node may finish it.
 */
export function reconcileStepJob(plan: ServicePlan, job: StepJob, [task]: readonly Task[]): void {
  if (!job.hasTask) {
    const request = { slot: 0, nodeId: '', desiredState: 'complete', origin: { kind: 'job' } } as const
    plan.updateService({ preStartOf: { ...job, hasTask: true } }, plan.create(request))
    return
  }
  if (!task || !isLive(task) || hasEnded(task)) return
  const limitMs = endOfWatch(parseTime(task.meta.createdAt), job.timeoutMs, plan)
  const late = { obstacle: task.nodeId === '' ? task.status.error : '' }
  if (plan.isBefore(limitMs)) startPrepared(plan, task)
  else plan.updateService({ preStartOf: { ...job, late } }, ...plan.stop(task, 'shutdown'))
}
