// The orchestrator: creates, replaces and stops tasks until they match the service's spec. This covers replicas, restarts, updates, jobs
// and the removal of services. The controller's keys are service ids.

import type { Service, Task } from '../../api/objects.ts'
import type { Allocator } from '../allocator/allocator.ts'
import { type Controller, type Decision, NOTHING, type Problem, type ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { serviceProblem } from '../loop/service-problem.ts'
import type { Scheduler } from '../scheduler/scheduler.ts'
import { type Change, objectsOf, type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { asJob } from '../tasks/job-runs.ts'
import { isGlobal, isJob, type ServiceKind, serviceKind } from '../tasks/service-settings.ts'
import { stopAtField } from '../tasks/stop-time.ts'
import { concernedServices } from './concerned-services.ts'
import { grantEarlyTraffic } from './early-traffic.ts'
import { isGraceSpent } from './given-grace.ts'
import { reconcileGlobal } from './global.ts'
import { reconcileGlobalJob, reconcileIdleJob, reconcileReplicatedJob, reconcileStepJob } from './jobs.ts'
import { reconcileOneOff } from './one-off.ts'
import { reconcileReplicated } from './replicated.ts'
import { ServicePlan } from './service-plan.ts'
import type { ServiceTies } from './service-ties.ts'
import { reconcileStopped } from './stopped.ts'
import { noteProvenVersion, noteTask } from './task-notes.ts'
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
    if (event.objectKind === 'service') {
      const { next } = objectsOf(event, 'service')
      if (next && isGlobal(next.spec)) this.#globals.add(event.id)
      else this.#globals.delete(event.id)
      yield event.id
    } else yield* concernedServices(event, view, this.#globals)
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
    if (service.stopped) {
      reconcileStopped(plan, service.stopped, tasks)
      return plan.decision()
    }
    if (service.preStartOf) reconcileStepJob(plan, service.preStartOf, tasks)
    else if (service.oneOff) reconcileOneOff(plan, service.oneOff, tasks)
    else if (service.jobStatus?.isIdle) reconcileIdleJob(plan, tasks)
    else RECONCILERS[serviceKind(service.spec)](plan, tasks)
    grantEarlyTraffic(plan, tasks)
    for (const task of tasks) noteTask(plan, task)
    noteProvenVersion(plan, tasks)
    if (plan.isEmpty && isGraceSpent(view, plan)) plan.updateService({ stopGraceMs: undefined })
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

/** Only for a task whose service or job is gone. */
export function removal(task: Task, nowMs: number): Change {
  return updateTo({ ...task, ...stopAtField(task, nowMs), desiredState: 'remove' })
}

function removeTasks(tasks: readonly Task[], nowMs: number): Decision {
  const left = tasks.filter((task) => task.desiredState !== 'remove')
  const units = left.slice(0, MAX_REMOVALS_PER_PASS).map((task) => [removal(task, nowMs)])
  const requeueAtMs = left.length > MAX_REMOVALS_PER_PASS ? nowMs : undefined
  return { transactions: packChanges(units), requeueAtMs }
}
