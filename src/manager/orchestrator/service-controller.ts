// The orchestrator: creates, replaces and stops tasks until they match the service's spec. This covers replicas, restarts, updates, jobs
// and the removal of services. The controller's keys are service ids.

import { isDeepStrictEqual } from 'node:util'
import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Node, Service, Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import type { Allocator } from '../allocator/allocator.ts'
import { type Controller, type Decision, NOTHING, type Problem, type ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { serviceProblem } from '../loop/service-problem.ts'
import type { Scheduler } from '../scheduler/scheduler.ts'
import { type Change, type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { asJob } from '../tasks/job-runs.ts'
import { ownerOf } from '../tasks/pods.ts'
import { isGlobal, isJob, type ServiceKind, serviceKind } from '../tasks/service-settings.ts'
import { hasEnded, isDown, isInvalidNode, isLive, mayRun } from '../tasks/slots.ts'
import { isUnderWay } from '../tasks/update-run.ts'
import { reconcileGlobal } from './global.ts'
import { hasNoNode } from './handover.ts'
import { reconcileGlobalJob, reconcileIdleJob, reconcileReplicatedJob, reconcileStepJob } from './jobs.ts'
import { reconcileOneOff } from './one-off.ts'
import { partnersOf } from './reasons.ts'
import { reconcileReplicated } from './replicated.ts'
import { ServicePlan } from './service-plan.ts'
import type { ServiceTies } from './service-ties.ts'
import { settleUnknownTasks } from './unknown-tasks.ts'

const MAX_REMOVALS_PER_PASS = 1_000

const RECONCILERS: Readonly<Record<ServiceKind, (plan: ServicePlan, tasks: readonly Task[]) => void>> = {
  replicated: reconcileReplicated,
  global: reconcileGlobal,
  'replicated-job': reconcileReplicatedJob,
  'global-job': reconcileGlobalJob,
}

export class ServiceController implements Controller {
  readonly name = 'orchestrator'
  /** ids of global services, which every change of a node may concern */
  readonly #globals = new Set<string>()
  readonly #ties: ServiceTies
  readonly #allocator: Allocator | undefined
  readonly #scheduler: Scheduler | undefined

  /** With an `allocator` and a `scheduler`, new tasks can get their addresses and nodes in the transaction that creates them. */
  constructor(ties: ServiceTies, allocator?: Allocator, scheduler?: Scheduler) {
    this.#ties = ties
    this.#allocator = allocator
    this.#scheduler = scheduler
  }

  *start(view: StoreView): Iterable<string | undefined> {
    this.#globals.clear()
    for (const service of view.list('service')) {
      if (isGlobal(service.spec)) this.#globals.add(service.id)
      yield service.id
    }
    // If a service was removed just before the election, its tasks still have to be removed.
    for (const [at, task] of view.list('task').entries()) {
      if (task.desiredState !== 'remove' && !view.get('service', task.serviceId)) yield task.serviceId
      else if (at % 100 === 0) yield undefined
    }
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    const { old, new: next } = event
    if (event.objectKind === 'service') {
      if (next?.kind === 'service' && isGlobal(next.spec)) this.#globals.add(event.id)
      else this.#globals.delete(event.id)
      yield event.id
    } else if (event.objectKind === 'task') {
      yield* taskConcerns(old?.kind === 'task' ? old : undefined, next?.kind === 'task' ? next : undefined, view)
      // The owner of a pod may have to follow a joiner to another node, or may have waited for its volumes.
      const owner = next?.kind === 'task' ? ownerOf(view, next.serviceLabels) : undefined
      if (owner) yield owner.id
      // The joiners of an unknown task wait for the verdict on it.
      if (old?.kind === 'task' && isUnknown(old))
        for (const one of view.tasksOfNode(old.nodeId))
          if (one.id === old.id || one.joinedTaskId === old.id) yield one.serviceId
    } else if (old?.kind === 'volume') {
      if (isInvalidNode(view.get('node', old.nodeId))) yield* old.slots.map(({ serviceId }) => serviceId)
    } else if (event.objectKind === 'node') {
      for (const id of (old?.kind === 'node' && old.stoppingTaskIds) || []) {
        const task = view.get('task', id)
        if (task) yield task.serviceId
      }
      const node = next?.kind === 'node' ? next : undefined
      // After an election, all nodes change between ready and unknown. That change matters only to jobs.
      const isAsBefore = old?.kind === 'node' && node && isDeepStrictEqual(traitsOf(old), traitsOf(node))
      for (const id of this.#globals) if (!isAsBefore || view.get('service', id)?.jobStatus) yield id
      if (old?.kind === 'node' && old.spec.Availability === 'drain' && !isInvalidNode(node)) {
        for (const task of view.tasksOfNode(event.id)) if (isLive(task)) yield task.serviceId
      } else if (!isAsBefore || isInvalidNode(node)) yield* nodeConcerns(event.id, node, view)
    }
  }

  reconcile(view: StoreView, serviceId: string, context: ReconcileContext): Decision {
    const stored = view.get('service', serviceId)
    const tasks = view.tasksOfService(serviceId)
    if (!stored) return removeTasks(tasks, context.nowMs)
    if (tasks.length === 0 && this.#allocator?.isAboutToAllocate(view, stored)) return NOTHING
    const decision = this.#decide(view, asJob(stored), tasks, context)
    const addressed = this.#allocator?.withAddresses(view, stored)
    const transactions = addressed ? decision.transactions.map((one) => one.map(addressed)) : decision.transactions
    return {
      ...decision,
      transactions: this.#scheduler?.withNodes(view, stored, transactions, context) ?? transactions,
    }
  }

  settled(serviceId: string, view: StoreView): void {
    this.#allocator?.created(serviceId, view)
    this.#scheduler?.created(serviceId, view)
  }

  #decide(view: StoreView, service: Service, tasks: readonly Task[], context: ReconcileContext): Decision {
    // A service that is a job only by its swarm-cronjob labels stops being one when they are removed. The tasks of its runs are then
    // removed.
    const ofRuns = isJob(service.spec) ? [] : tasks.filter((task) => task.jobIteration !== undefined)
    if (ofRuns.some((task) => task.desiredState !== 'remove'))
      return { ...removeTasks(ofRuns, context.nowMs), requeueAtMs: context.nowMs }
    const plan = new ServicePlan(view, service, context, this.#ties)
    if (settleUnknownTasks(plan, view, tasks)) return plan.decision()
    if (service.preStartOf) reconcileStepJob(plan, service.preStartOf, tasks)
    else if (service.oneOff) reconcileOneOff(plan, service.oneOff, tasks)
    else if (service.jobStatus?.isIdle) reconcileIdleJob(plan, tasks)
    else RECONCILERS[serviceKind(service.spec)](plan, tasks)
    plan.revisePorts(tasks)
    return plan.decision()
  }

  report(
    view: StoreView,
    serviceId: string,
    problem: Problem | undefined,
    context: ReconcileContext,
  ): Transaction | undefined {
    return serviceProblem(view.get('service', serviceId), this.name, problem, context.nowMs)
  }
}

/** The node's properties that decide whether it may keep its tasks, and whether it should run tasks of global services. */
function traitsOf(node: Node): readonly unknown[] {
  return [isDown(node), node.role, node.status.address, node.spec, node.description]
}

function* nodeConcerns(nodeId: string, node: Node | undefined, view: StoreView): Iterable<string> {
  for (const task of view.tasksOfNode(nodeId)) {
    // A successor may be waiting for the task's end, or for the verdict on it.
    if (!isLive(task) && mayRun(task)) yield task.serviceId
    if (!isLive(task)) continue
    const constraints = view.get('service', task.serviceId)?.spec.TaskTemplate?.Placement?.Constraints
    if (!isInvalidNode(node) && !constraints?.length && !task.spec.Resources?.Reservations) continue
    yield task.serviceId
    // The owner of a pod moves if a joiner has to.
    const owner = view.get('task', task.joinedTaskId ?? '')
    if (owner) yield owner.serviceId
  }
}

/**
 * Yields the task's service if the change requires a decision. Most changes require none, such as the task's assignment or the pull of its
 * image. Such changes matter only if an old task keeps running until this one is prepared, or if a task finds no node, or finally
 * one, during an update.
 */
function* taskConcerns(old: Task | undefined, next: Task | undefined, view: StoreView): Iterable<string> {
  if (!next) {
    if (old && isLive(old)) yield old.serviceId
    return
  }
  const { serviceId } = next
  if (next.leaving && old && isLive(old) && !isLive(next)) yield* partnersOf(view, next).map((one) => one.serviceId)
  if (next.leaving && next.leaving.since !== old?.leaving?.since) yield serviceId
  else if (next.nodeId !== (old?.nodeId ?? '') && isInvalidNode(view.get('node', next.nodeId))) yield serviceId
  else if (old && hasNoNode(old) && !hasNoNode(next) && isReplacement(next, view)) yield serviceId
  else if (old && hasNoNode(next) && old.status !== next.status && isOfUpdate(next)) yield serviceId
  else if (old && (isBeforeTurn(next) ? old.status !== next.status : hasNews(old, next, view))) yield serviceId
  else if (!old || next.status.state === old.status.state || compareTaskStates(next.status.state, 'running') < 0) return
  else if (hasEnded(next) || next.failures || next.turnAt || isReplacement(next, view)) yield serviceId
}

/**
 * Whether a task has reported something that an update may be waiting for: a change of its readiness or its ports, or the result of
 * prefetching its successor's image.
 */
function hasNews({ status: old }: Task, { status: next, serviceId }: Task, view: StoreView): boolean {
  if (old.isNotReady !== next.isNotReady || !isDeepStrictEqual(old.nextImage, next.nextImage)) return true
  if (old.isOnLoopback !== next.isOnLoopback) return true
  const isUpdated = view.get('service', serviceId)?.updateStatus !== undefined
  const isOnlyPorts = old.state === next.state || next.state === 'starting'
  return isUpdated && isOnlyPorts && !isDeepStrictEqual(old.listeningPorts, next.listeningPorts)
}

/** Whether an update has created the task, or a paused one has left it the old version. */
function isOfUpdate({ origin, hasKeptVersion }: Task): boolean {
  return origin?.kind === 'update' || hasKeptVersion === true
}

/** Whether an update or another task in the same slot waits until this task runs. */
function isReplacement(task: Task, view: StoreView): boolean {
  if (isUnderWay(view.get('service', task.serviceId)?.updateStatus?.State)) return true
  const others = (one: Task) => one.id !== task.id && one.serviceId === task.serviceId && isLive(one)
  // In a global service, each node is a slot.
  return (task.slot > 0 ? view.tasksOfSlot(task.serviceId, task.slot) : view.tasksOfNode(task.nodeId)).some(others)
}

/** Only for a task whose service or job is gone. */
export function removal(task: Task): Change {
  return updateTo({ ...task, desiredState: 'remove' })
}

function removeTasks(tasks: readonly Task[], nowMs: number): Decision {
  const left = tasks.filter((task) => task.desiredState !== 'remove')
  const units = left.slice(0, MAX_REMOVALS_PER_PASS).map((task) => [removal(task)])
  const requeueAtMs = left.length > MAX_REMOVALS_PER_PASS ? nowMs : undefined
  return { transactions: packChanges(units), requeueAtMs }
}
