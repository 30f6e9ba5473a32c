// Start order of services: a service's first tasks wait until other services have started, are healthy or have completed
// (api/stacks/depends-on.ts). The order matters only for the first deployment, so a service no longer waits once one of its containers has
// started. After a stop, it waits again for those that start with it. Services that depend on each other in a circle do not wait, because none of them would ever start. In a pod,
// every task of a joiner waits for a task of the owner.

import type { Service, Task } from '../../api/objects.ts'
import { type AwaitedService, awaitedText, type TaskWait } from '../../api/observe/task-wait.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { compareTaskStates, type Labels, type ServiceSpec } from '../../api/spec.ts'
import { type Dependency, dependenciesOf } from '../../api/stacks/depends-on.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsService } from '../tasks/constraint.ts'
import { servingHost } from '../tasks/external.ts'
import { isJoinable, ownerOf } from '../tasks/pods.ts'
import { hasZeroReplicas, isGlobal, jobSize } from '../tasks/service-settings.ts'
import { hasEnded, isInvalidNode, isRunning } from '../tasks/slots.ts'
import { tasksSinceStop, withoutTasksBeforeStop } from '../tasks/stopped-service.ts'
import { isGivenUp } from './failed-dependency.ts'
import { refillWait } from './refill-wait.ts'
import { silentServer } from './silent-server.ts'

const REFILL_POLL_MS = 1_000

export interface Waiting {
  /** text for users: "waiting for service st_db to be healthy" */
  readonly text: string
  readonly wait: TaskWait
  /** names of the services that have to become ready first */
  readonly services: readonly string[]
  /** when to look again, if no event announces the end of the wait */
  readonly againAtMs?: number
}

/** Returns what the service's tasks have to wait for; undefined if they may start. */
export function waitsFor(view: StoreView, service: Service | undefined, nowMs: number): Waiting | undefined {
  if (!service) return undefined
  if (service.hold) return { text: `waiting for you: ${service.hold}`, wait: { For: 'volume' }, services: [] }
  const needed = dependenciesInForce(view, service)
  const unmet = unmetDependencies(view, service, needed)
  const missing = unmet.length > 0 ? unmet : missingOwner(view, service)
  if (missing.length > 0) return waitingFor(missing)
  const refill = refillWait(view, service, (name) => !dependsOn(view, name, service.spec.Name ?? ''))
  if (refill) return { ...refill, services: [], againAtMs: nowMs + REFILL_POLL_MS }
  return waitsForPorts(view, service.spec, needed, nowMs)
}

/** Returns the wait for those of the dependencies that are healthy, but do not listen yet; undefined if there is none. */
export function waitsForPorts(
  view: StoreView,
  client: ServiceSpec,
  needed: readonly Dependency[],
  nowMs: number,
): Waiting | undefined {
  const silent = needed.flatMap((one) => silentServer(view, client, one, nowMs) ?? [])
  if (silent.length === 0) return undefined
  const ends = silent.map(({ untilMs }) => untilMs)
  const waiting = waitingFor(silent.map(({ awaited }) => awaited))
  return { ...waiting, wait: { ...waiting.wait, Until: formatTime(Math.max(...ends)) }, againAtMs: Math.min(...ends) }
}

function waitingFor(missing: readonly AwaitedService[]): Waiting {
  return {
    text: awaitedText(missing),
    wait: { For: 'services', Services: missing },
    services: missing.map(({ Name }) => Name),
  }
}

function dependenciesInForce(view: StoreView, service: Service): readonly Dependency[] {
  const needed = dependenciesOf(service.spec.Labels)
  if (needed.length === 0) return []
  const tasks = view.tasksOfService(service.id)
  const sinceStop = tasksSinceStop(tasks)
  if ((sinceStop ?? tasks).some(hasStarted)) return []
  const hasServed = sinceStop !== undefined && tasks.some((task) => hasStarted(task) || task.stopAt !== undefined)
  return (hasServed ? startingAgain(view, needed) : needed).filter(
    (one) => !dependsOn(view, one.service, service.spec.Name ?? ''),
  )
}

function unmetDependencies(
  view: StoreView,
  service: Service,
  needed: readonly Dependency[],
): readonly AwaitedService[] {
  const unmet = needed.flatMap((one) => {
    const what = missingOf(view, service, one)
    if (what === undefined || (one.isOptional && isGivenUp(view, service, one))) return []
    return [{ ...awaited(view, one.service, what), ...(one.isOptional && { IsOptional: true as const }) }]
  })
  return unmet.filter((one, at) => unmet.findIndex(({ Name }) => Name === one.Name) === at)
}

/**
 * The dependencies that start again after a stop. One that does not run again, such as a completed migration, passes on its own, so that
 * `web` still starts after the database that it needs only through that migration.
 */
function startingAgain(view: StoreView, direct: readonly Dependency[]): readonly Dependency[] {
  const needed = [...direct]
  const passed = new Set<string>()
  for (const { service: name } of needed) {
    const step = view.byName('service', name)
    if (!step || passed.has(name) || isStartingAgain(view, name)) continue
    passed.add(name)
    if (view.tasksOfService(step.id).every(hasEnded)) needed.push(...dependenciesOf(step.spec.Labels))
  }
  return needed.filter(({ service }) => isStartingAgain(view, service))
}

/** A service that has served does not wait for a dependency that stays stopped, fails, or was not stopped at all. */
function isStartingAgain(view: StoreView, name: string): boolean {
  const service = view.byName('service', name)
  if (!service || service.stopped || wantsNoTask(view, service.spec)) return false
  const tasks = tasksSinceStop(view.tasksOfService(service.id))
  return tasks?.every((task) => !hasEnded(task) && !task.failures) ?? false
}

function missingOwner(view: StoreView, { spec }: Service): readonly AwaitedService[] {
  const Name = networkOwnerName(spec.Labels)
  if (Name === undefined) return []
  const owner = ownerOf(view, spec.Labels)
  if (!owner) return [{ Name, Until: 'created' }]
  return view.tasksOfService(owner.id).some(isJoinable) ? [] : [awaited(view, Name, 'started')]
}

function awaited(view: StoreView, Name: string, Until: AwaitedService['Until']): AwaitedService {
  const service = view.byName('service', Name)
  return {
    Name,
    Until,
    ...(service && hasZeroReplicas(service.spec) && !externalHost(service.spec) && { HasNoReplicas: true }),
  }
}

/** The names of all services without which a service with these labels does not start. */
export function neededNames(labels: Labels | undefined): readonly string[] {
  const owner = networkOwnerName(labels)
  return [...dependenciesOf(labels).map(({ service }) => service), ...(owner === undefined ? [] : [owner])]
}

/** Whether `name` is `other`, or depends on it directly or indirectly. */
function dependsOn(view: StoreView, name: string, other: string): boolean {
  const names = new Set([name])
  for (const each of names) {
    if (each === other) return true
    for (const needed of neededNames(view.byName('service', each)?.spec.Labels)) names.add(needed)
  }
  return false
}

function missingOf(
  view: StoreView,
  dependant: Service,
  { service: name, condition }: Dependency,
): AwaitedService['Until'] | undefined {
  const service = view.byName('service', name)
  if (!service) return 'created'
  if (externalHost(service.spec)) return servingHost(view, service) ? undefined : 'started'
  if (service.jobStatus?.isIdle || service.schedule) return undefined
  const tasks = view.tasksOfService(service.id)
  if (service.stopped && condition === 'started') return undefined
  switch (condition) {
    case 'started':
      return (tasksSinceStop(tasks) ?? tasks).some(hasStarted) || isSkipped(view, dependant, service)
        ? undefined
        : condition
    // a task with a health check becomes RUNNING only when it is healthy
    case 'healthy':
      return tasks.some(isRunning) ? undefined : condition
    case 'completed':
      return hasCompleted(service, withoutTasksBeforeStop(service, tasks)) ? undefined : condition
  }
}

/** A dependency without tasks is skipped, unless a user has scaled it to 0 and has scaled the dependant from 0: its turn is yet to come. */
function isSkipped(view: StoreView, dependant: Service, dependency: Service): boolean {
  const isWakingUp = dependant.scaled === 'from-zero' && dependency.scaled === 'to-zero'
  return !isWakingUp && wantsNoTask(view, dependency.spec)
}

/** Whether the service has 0 replicas, or is global and has no node. */
export function wantsNoTask(view: StoreView, spec: ServiceSpec): boolean {
  if (!isGlobal(spec)) return hasZeroReplicas(spec)
  return view
    .list('node')
    .every((node) => isInvalidNode(node) || node.spec.Availability === 'pause' || !nodeSuitsService(node, spec))
}

/** Whether the task's container runs or has run. */
function hasStarted(task: Task): boolean {
  const { state, container } = task.status
  if (state === 'running' || state === 'complete') return true
  return compareTaskStates(state, 'starting') >= 0 && Boolean(container?.ContainerID)
}

/**
 * Whether the service has completed. A job has completed when its current iteration has all completions; another service has completed when
 * a task of each replica or node has ended successfully.
 */
function hasCompleted(service: Service, tasks: readonly Task[]): boolean {
  const { Mode: mode = {} } = service.spec
  const iteration = service.jobStatus?.iteration
  const current = tasks.filter((task) => iteration === undefined || (task.jobIteration ?? 0) === iteration)
  const place = (task: Task) => (task.slot > 0 ? String(task.slot) : task.nodeId)
  const done = new Set(current.filter(({ status }) => status.state === 'complete').map(place))
  if (mode.ReplicatedJob) return done.size >= jobSize(service.spec).totalCompletions
  if (mode.GlobalJob || mode.Global) return done.size > 0 && current.every((task) => done.has(place(task)))
  return done.size >= (mode.Replicated?.Replicas ?? 1)
}
