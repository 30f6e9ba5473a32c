// Checks that no task of a service gets a node before the service's dependencies have been met, and that no slot is restarted repeatedly
// without a reason. It has its own code for that, independent of the scheduler.

import type { Service, Task } from '../../../src/api/objects.ts'
import { compareTaskStates } from '../../../src/api/spec.ts'
import { type Dependency, dependenciesOf } from '../../../src/api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { Store } from '../../../src/manager/store/store.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import { nodeSuitsService } from '../../../src/manager/tasks/constraint.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const CONDITIONS = ['started', 'healthy', 'completed'] as const

function hasStarted({ status: { state, container } }: Task): boolean {
  if (state === 'running' || state === 'complete') return true
  return compareTaskStates(state, 'starting') >= 0 && Boolean(container?.ContainerID)
}

function completions(tasks: readonly Task[]): number {
  return new Set(tasks.filter(({ status }) => status.state === 'complete').map(({ slot, nodeId }) => slot || nodeId))
    .size
}

function isSwitchedOff(store: Store, { spec }: Service): boolean {
  const { Mode = {} } = spec
  if (Mode.ReplicatedJob) return (Mode.ReplicatedJob.TotalCompletions ?? Mode.ReplicatedJob.MaxConcurrent) === 0
  if (!Mode.Global && !Mode.GlobalJob) return Mode.Replicated?.Replicas === 0
  return !store
    .list('node')
    .filter((node) => node.status.state !== 'down' && (node.spec.Availability ?? 'active') === 'active')
    .some((node) => nodeSuitsService(node, spec))
}

function holds(store: Store, { service: name, condition }: Dependency): boolean {
  const service = store.byName('service', name)
  // A rollback runs no migration, so nobody waits for it then.
  if (service?.jobStatus?.isIdle) return true
  const tasks = service ? store.tasksOfService(service.id) : []
  if (condition === 'started') return tasks.some(hasStarted) || (service !== undefined && isSwitchedOff(store, service))
  if (condition === 'healthy') return tasks.some((task) => task.status.state === 'running')
  // For a global service a part is enough, because the number of nodes changes all the time.
  return service !== undefined && completions(tasks) >= (service.spec.Mode?.Replicated?.Replicas ?? 1)
}

function hasFailed(store: Store, name: string): boolean {
  const tasks = store.tasksOfService(store.byName('service', name)?.id ?? '')
  return tasks.some(({ status: { state } }) => state === 'failed' || state === 'rejected')
}

/** Whether the service's tasks may wait in the current state. */
export function mayWait(store: Store, service: Service): boolean {
  if (store.tasksOfService(service.id).some(hasStarted)) return false
  return dependenciesOf(service.spec.Labels).some(
    (one) =>
      !(one.isOptional && hasFailed(store, one.service)) &&
      (!holds(store, one) || lacksNodes(store, one) || isWokenFirst(store, service, one)),
  )
}

function isWokenFirst(store: Store, { scaled }: Service, { service: name }: Dependency): boolean {
  const other = store.byName('service', name)
  return scaled === 'from-zero' && other?.scaled === 'to-zero' && isSwitchedOff(store, other)
}

/** A part of a global service allows a start, but only the whole demands one. */
function lacksNodes(store: Store, { service: name, condition }: Dependency): boolean {
  const service = store.byName('service', name)
  if (condition !== 'completed' || !service?.spec.Mode?.Global) return false
  const tasks = store.tasksOfService(service.id)
  return completions(tasks) < new Set(tasks.map(({ nodeId }) => nodeId)).size
}

export class DependencyWatch {
  /** `name:condition` pairs that were true once; names are never reused */
  readonly #held = new Set<string>()
  /** the names of the services that have had a failed task */
  readonly #failed = new Set<string>()
  readonly #started = new Set<string>()
  /** all dependencies that each service has had, because an assignment may be open while they change */
  readonly #wanted = new Map<string, Map<string, readonly Dependency[]>>()
  /** by name, the names of all services on which each one has ever depended; services that depend on each other wait for none */
  readonly #edges = new Map<string, Set<string>>()
  /** by service id, the version of the spec that has scaled it to 0 */
  readonly #stopped = new Map<string, number>()
  /** by the id of a service that was scaled from 0: itself and a dependency that was scaled to 0, as both were then */
  readonly #wokenFirst = new Map<string, readonly [dependant: Service, dependency: Service]>()

  observe({ old, new: next }: StoreEvent, store: Store): void {
    if (next?.kind === 'service') {
      if (old?.kind === 'service') this.#noteScale(old, next, store)
      const label = JSON.stringify(next.spec.Labels ?? {})
      const versions = this.#wanted.get(next.id) ?? new Map<string, readonly Dependency[]>()
      const dependencies = dependenciesOf(next.spec.Labels)
      this.#wanted.set(next.id, versions.set(label, dependencies))
      const name = next.spec.Name ?? ''
      const names = dependencies.map(({ service }) => service)
      this.#edges.set(name, new Set([...(this.#edges.get(name) ?? []), ...names]))
      this.#hold(name, store)
    } else if ((next ?? old)?.kind === 'node') {
      for (const name of this.#edges.keys()) this.#hold(name, store)
    } else if (next?.kind === 'task') {
      this.#hold(next.serviceName, store)
      if (hasStarted(next)) this.#started.add(next.serviceId)
      const wasOpen = old?.kind !== 'task' || compareTaskStates(old.status.state, 'assigned') < 0
      const { state } = next.status
      const isGiven = compareTaskStates(state, 'assigned') >= 0 && compareTaskStates(state, 'running') <= 0
      if (wasOpen && isGiven) this.#check(next, store)
    }
  }

  #hold(name: string, store: Store): void {
    if (hasFailed(store, name)) this.#failed.add(name)
    for (const condition of CONDITIONS) {
      const key = `${name}:${condition}`
      if (!this.#held.has(key) && holds(store, { service: name, condition })) this.#held.add(key)
    }
  }

  /** Leaves out stacks, whose deployments end the wait, and services with old tasks, which may count as started. */
  #noteScale(old: Service, next: Service, store: Store): void {
    const [wasZero, isZero] = [old, next].map(({ spec }) => spec.Mode?.Replicated?.Replicas === 0)
    if (wasZero === isZero || next.spec.Labels?.[STACK_LABEL] !== undefined) return
    if (isZero) {
      this.#stopped.set(next.id, next.specVersion)
      return
    }
    const hasNoTask = ({ id }: Service): boolean => store.tasksOfService(id).length === 0
    const other = dependenciesOf(next.spec.Labels)
      .flatMap(({ service }) => store.byName('service', service) ?? [])
      .find((one) => this.#stopped.get(one.id) === one.specVersion && hasNoTask(one) && !one.jobStatus)
    if (other && hasNoTask(next)) this.#wokenFirst.set(next.id, [next, other])
  }

  #checkWakeUp(task: Task, store: Store): void {
    const pair = this.#wokenFirst.get(task.serviceId)
    if (!pair?.every(({ id, specVersion }) => store.get('service', id)?.specVersion === specVersion)) return
    const name = pair[1].spec.Name ?? ''
    if (this.#leadsTo(name, task.serviceName)) return
    throw new ClusterViolation('depends_on', `${task.id} of ${task.serviceName} wakes up before ${name}`)
  }

  #check(task: Task, store: Store): void {
    this.#checkWakeUp(task, store)
    const versions = [...(this.#wanted.get(task.serviceId)?.values() ?? [])]
    if (versions.length === 0 || this.#started.has(task.serviceId)) return
    // A restore changes services without an event.
    for (const { service } of versions.flat()) this.#hold(service, store)
    const missing = (wanted: readonly Dependency[]) =>
      wanted.filter(
        ({ service, condition, isOptional }) =>
          !(isOptional && this.#failed.has(service)) &&
          !this.#held.has(`${service}:${condition}`) &&
          !this.#leadsTo(service, task.serviceName),
      )
    if (versions.some((wanted) => missing(wanted).length === 0)) return
    const text = missing(versions.at(-1)!).map(({ service, condition }) => `${service}:${condition}`)
    throw new ClusterViolation('depends_on', `${task.id} of ${task.serviceName} starts before ${text.join(', ')}`)
  }

  #leadsTo(from: string, to: string): boolean {
    const reached = new Set([from])
    for (const name of reached) for (const next of this.#edges.get(name) ?? []) reached.add(next)
    return reached.has(to)
  }
}

/** Limit of tasks for one version of a slot's spec that start one after another without delay. */
const MOST_AFRESH = 3

/**
 * A task that ended by itself is followed by a restart with its delay. A single new task without delay may come from a race with a user's
 * change; several in a row are an error.
 */
export function checkSlot(task: Task, store: Store): void {
  if (task.slot === 0) return
  const older = store
    .tasksOfSlot(task.serviceId, task.slot)
    .filter((one) => one.specVersion === task.specVersion && one.origin?.kind === 'replica')
    .filter((one) => ['complete', 'failed', 'rejected'].includes(one.status.state) && one.desiredState !== 'remove')
  if (older.length < MOST_AFRESH) return
  throw new ClusterViolation(
    'no flapping',
    `${task.serviceName}.${task.slot} is filled again: ${older.length} have ended`,
  )
}
