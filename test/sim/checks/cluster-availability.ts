// Checks that no update, rollback, drain or rebalancing removes more replicas than the service's settings allow. While no fault is active,
// it counts what serves the client, whatever the managers believe: at each look, and whenever the managers tell a working task to stop.
// During faults, managers cannot know that. An update must then still keep its pace, counted by the successors that they have seen running.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Service, Task } from '../../../src/api/objects.ts'
import { networkOwnerName } from '../../../src/api/services/service-labels.ts'
import { compareTaskStates, type ServiceSpec } from '../../../src/api/spec.ts'
import { moveOrder } from '../../../src/manager/orchestrator/rebalance-run.ts'
import type { Store } from '../../../src/manager/store/store.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { currentUpdateSettings, updateSettings } from '../../../src/manager/tasks/service-settings.ts'
import { failsEarly, isSound, versionOf } from '../cluster/cluster-programs.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Client, NEWS_MS, placeOf } from './cluster-client.ts'
import { dataOf } from './cluster-databases.ts'

/** What a command may do to the replicas of a service. */
interface Allowance {
  readonly command: 'update' | 'drain' | 'rebalancing'
  readonly order: 'stop-first' | 'start-first'
  readonly atOnce: number
  /** replicas whose new tasks may fail */
  readonly tolerated: number
  /** The successor gets a node only after the stop. */
  readonly followsVolume?: true
}

export class AvailabilityWatch {
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  /** by service, version of its spec and command: the places in which a working task was told to stop */
  readonly #replaced = new Map<string, Set<string>>()
  /** by service and version of its spec: the places that an update has emptied, until the managers see a task run there */
  readonly #emptied = new Map<string, Set<string>>()
  /** lowest number of replicas that may run, by service, if it is known */
  readonly #floors = new Map<string, number>()
  /** services that a user is about to change */
  readonly #changing = new Map<string, number>()
  /** by task: when the store first showed it as running */
  readonly #runningSinceMs = new Map<string, number>()

  constructor(cluster: SimulatedCluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
  }

  /** A user changes nodes, or a fault begins: nothing is checked until the cluster is settled again. */
  forget(): void {
    this.#floors.clear()
  }

  /** A service is about to be changed by something other than an update. */
  changing(name: string): void {
    this.#floors.delete(name)
    this.#changing.set(name, (this.#changing.get(name) ?? 0) + 1)
  }

  /** The change was made or refused. */
  changed(name: string): void {
    this.#changing.set(name, (this.#changing.get(name) ?? 0) - 1)
  }

  /** A service is about to be updated to `next`. */
  updating(name: string, current: Service, next: ServiceSpec): void {
    const floor = this.#floors.get(name)
    this.changing(name)
    if (floor === undefined) return
    if (!failsEarly(next.TaskTemplate) && !isSound(next.TaskTemplate)) return
    this.#floors.set(name, Math.max(0, floor - lossOf(current, next)))
  }

  /** @throws {ClusterViolation} */
  observe({ old, new: task }: StoreEvent, view: StoreView): void {
    if (task?.kind !== 'task' || old?.kind !== 'task') return
    if (isUp(task) && old.status.state !== 'running') this.#runningSinceMs.set(task.id, this.#cluster.clock.nowMs())
    const service = view.get('service', task.serviceId)
    if (service && (isUp(task) || (isWanted(task) && task.status.state === 'complete')))
      this.#emptiedOf(service).delete(placeOf(task))
    if (!isWanted(old) || task.desiredState !== 'shutdown' || task.status.state !== 'running') return
    // A drain has emptied this place of a global service, so no update is to blame if it is down when its node returns.
    if (isDrained(view, placeOf(task))) for (const places of this.#replaced.values()) places.delete(placeOf(task))
    const allowance = service && this.#client.works(task.id) && allowanceFor(task, service, view)
    if (!allowance || this.#hasJustStarted(task)) return
    if (this.#client.isCalm()) this.#checkStop(task, service, allowance, view)
    if (allowance.command === 'update') this.#checkPace(task, service, allowance, view)
  }

  /** The one margin for stops: the leader may have ordered this one before the report of the start was stored, which a disk can delay. */
  #hasJustStarted({ id }: Task): boolean {
    const { clock, profile } = this.#cluster
    const marginMs = NEWS_MS + (this.#client.isCalm() || profile.diskStallRate === 0 ? 0 : profile.diskStallMs)
    return clock.nowMs() - (this.#runningSinceMs.get(id) ?? 0) < marginMs
  }

  #emptiedOf({ id, specVersion }: Service): Set<string> {
    const key = `${id} ${specVersion} ${this.#cluster.rewinds}`
    const places = this.#emptied.get(key) ?? new Set()
    this.#emptied.set(key, places)
    return places
  }

  #checkPace(task: Task, service: Service, { order, atOnce, tolerated }: Allowance, view: StoreView): void {
    const isInReach = (nodeId: string): boolean =>
      view.get('node', nodeId)?.status.state === 'ready' && !isDrained(view, nodeId)
    const tasks = view.tasksOfService(service.id)
    const isReplaced = tasks.some((one) => one.origin?.kind === 'update' && one.origin.predecessorId === task.id)
    if (!isReplaced || !isInReach(task.nodeId)) return
    if (!this.#client.isCalm()) this.#cluster.mark('client: an update stops a working task during faults')
    if (tasks.some((one) => placeOf(one) === placeOf(task) && isUp(one))) return
    const emptied = this.#emptiedOf(service).add(placeOf(task))
    // The place of a global service goes with its node.
    const down = [...emptied].filter((place) => task.slot > 0 || isInReach(place))
    const most = (order === 'stop-first' ? atOnce : 0) + tolerated
    if (down.length > most)
      throw new ClusterViolation(
        'no task stops while too many are down',
        `update: ${task.serviceName}.${placeOf(task)} is told to stop; without a successor: ${down.join()}, ${most} may be`,
      )
  }

  #checkStop(task: Task, service: Service, allowance: Allowance, view: StoreView): void {
    const { command, order, atOnce, tolerated, followsVolume } = allowance
    const key = `${service.id} ${service.specVersion} ${command}`
    const replaced = (this.#replaced.get(key) ?? new Set()).add(placeOf(task))
    this.#replaced.set(key, replaced)
    const wanted = view.tasksOfService(service.id).filter(isWanted)
    const up = new Set(wanted.filter(({ id }) => this.#client.seemsToWork(id)).map(placeOf))
    const down = [...replaced].filter((place) => !up.has(place) && !isDrained(view, place))
    const isEmptied = !up.has(placeOf(task))
    const what = `${command}: ${task.serviceName}.${placeOf(task)} is told to stop`
    this.#cluster.mark(`client: a working task stops for its ${command}`)
    // A task that stops beside its working successor costs nothing now, but that successor may be the next to die.
    const goesOn = isEmptied || (command === 'update' && isUnderWay(service) && atOnce < Infinity)
    const most = (order === 'stop-first' ? atOnce : 0) + tolerated
    if (goesOn && down.length > most)
      throw new ClusterViolation(
        'no task stops while too many are down',
        `${what}; down: ${down.join()}, ${most} may be`,
      )
    if (followsVolume) return
    const hasImage = ({ nodeId, spec }: Task): boolean =>
      this.#cluster.machineOf(nodeId)?.engine.images.has(spec.ContainerSpec?.Image ?? '') === true
    if (isEmptied && order === 'stop-first' && !wanted.some((one) => placeOf(one) === placeOf(task) && hasImage(one)))
      throw new ClusterViolation('no task stops before its successor has the image', what)
  }

  /** @throws {ClusterViolation} */
  look(store: Store): void {
    // Without the registry, even a sound image may not run.
    if (this.#cluster.registry.isDown) this.forget()
    for (const service of store.list('service')) {
      const name = service.spec.Name ?? ''
      // A joiner also stops whenever its owner does.
      if (networkOwnerName(service.spec.Labels)) continue
      const count = this.#client.servingCount(service.id)
      const floor = this.#floors.get(name)
      if (floor !== undefined && count < floor - movedAway(service))
        throw new ClusterViolation(
          'availability during an update',
          `${count} serving replicas of ${name}, ${floor} at least (${service.updateStatus?.State ?? 'no update'})`,
        )
      if ((this.#changing.get(name) ?? 0) > 0) continue
      const replicas = settledReplicas(service, store)
      if (replicas !== undefined && count >= replicas) this.#floors.set(name, replicas)
    }
    for (const name of this.#floors.keys()) if (!store.byName('service', name)) this.#floors.delete(name)
  }
}

function isWanted({ desiredState }: Task): boolean {
  return compareTaskStates(desiredState, 'running') <= 0
}

function isUp(task: Task): boolean {
  return isWanted(task) && task.status.state === 'running'
}

function isDrained(view: StoreView, nodeId: string): boolean {
  return view.get('node', nodeId)?.spec.Availability === 'drain'
}

function isUnderWay({ updateStatus }: Service): boolean {
  return updateStatus?.State === 'updating' || updateStatus?.State === 'rollback_started'
}

/** undefined if nothing is promised: the user has asked to go on whatever happens, or the task may have no successor. */
function allowanceFor(task: Task, service: Service, view: StoreView): Allowance | undefined {
  const { spec, rebalance } = service
  const { RestartPolicy, Placement } = spec.TaskTemplate ?? {}
  if (service.jobStatus) return undefined
  const tasks = view.tasksOfService(service.id)
  if (isDrained(view, task.nodeId)) {
    const hasHostPort = spec.EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode === 'host')
    const mayLackRoom = hasHostPort || Placement?.MaxReplicas || Placement?.Constraints
    if (spec.Mode?.Global || mayLackRoom || RestartPolicy?.Condition === 'none' || !isSound(spec.TaskTemplate))
      return undefined
    const { order, parallelism } = currentUpdateSettings(service)
    const volumes = new Set(dataMounts(task).flatMap(({ name, isBind }) => (isBind ? [] : name)))
    if (volumes.size === 0) return { command: 'drain', order, atOnce: parallelism, tolerated: 0 }
    // A volume is on one node at a time, so its tasks stop first, and those that share it stop together.
    const sharing = tasks.filter(
      (one) => one.nodeId === task.nodeId && dataMounts(one).some(({ name }) => volumes.has(name)),
    )
    const atOnce = parallelism - 1 + new Set(sharing.map(placeOf)).size
    return { command: 'drain', order: 'stop-first', atOnce, tolerated: 0, followsVolume: true }
  }
  if (versionOf(task.spec) === versionOf(spec.TaskTemplate)) {
    const isMoved = tasks.some(({ origin }) => origin?.kind === 'move' && origin.predecessorId === task.id)
    if (!isMoved || !rebalance) return undefined
    return { command: 'rebalancing', order: moveOrder(service), atOnce: rebalance.atOnce, tolerated: 0 }
  }
  const { order, parallelism, failureAction, maxFailureRatio } = currentUpdateSettings(service)
  if (failureAction === 'continue') return undefined
  const tolerated = Math.floor(maxFailureRatio * new Set(tasks.map(placeOf)).size)
  return {
    command: 'update',
    order: dataOf(task.spec.ContainerSpec) ? 'stop-first' : order,
    atOnce: parallelism,
    tolerated,
  }
}

/** How many replicas a rebalancing may remove at a time, even if it was stopped in the middle. */
function movedAway(service: Service): number {
  const { rebalance: run } = service
  return run && run.state !== 'completed' && moveOrder(service) === 'stop-first' ? run.atOnce : 0
}

/** How many replicas an update to `next` may remove at a time, including a rollback that may follow. */
function lossOf(current: Service, next: ServiceSpec): number {
  const update = updateSettings(next.UpdateConfig)
  const rollback = updateSettings(current.spec.RollbackConfig)
  const replicas = current.spec.Mode?.Replicated?.Replicas ?? 1
  const tolerated = Math.floor(update.maxFailureRatio * replicas)
  const bad = !isSound(next.TaskTemplate)
  const lost = (settings: { readonly order: string; readonly parallelism: number }) =>
    settings.order === 'start-first' && !dataOf(next.TaskTemplate?.ContainerSpec) ? 0 : settings.parallelism
  if (!bad) return lost(update)
  // If an update was in progress already, a rollback returns to a spec that does not run everywhere yet.
  const under = current.updateStatus?.State === 'updating' && update.failureAction === 'rollback'
  if (update.order === 'start-first') return under ? lost(rollback) : 0
  if (update.failureAction === 'continue') return Number.POSITIVE_INFINITY
  return lost(update) + tolerated + (update.failureAction === 'rollback' ? lost(rollback) : 0)
}

/** The replicas of a service that runs normally, without any operation in progress; undefined otherwise. */
function settledReplicas(service: Service, store: Store): number | undefined {
  const { spec, updateStatus } = service
  const replicas = spec.Mode?.Replicated?.Replicas
  if (replicas === undefined || !isSound(spec.TaskTemplate)) return undefined
  if (updateStatus && updateStatus.State !== 'completed' && updateStatus.State !== 'rollback_completed')
    return undefined
  const live = store.tasksOfService(service.id).filter(isWanted)
  const runs = live.every(
    (task) =>
      task.status.state === 'running' &&
      !isDrained(store, task.nodeId) &&
      versionOf(task.spec) === versionOf(spec.TaskTemplate),
  )
  return runs && live.length === replicas ? replicas : undefined
}
