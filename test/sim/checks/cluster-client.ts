// What a client of the services gets. It knows what each program does from the engines, and where connections go from the kernels. From
// the store it takes only what was asked for.

import { taskHookLabel } from '../../../src/api/hooks/task-hooks.ts'
import type { Service, Task } from '../../../src/api/objects.ts'
import { CLOSED_MAX_MS } from '../../../src/api/tasks/listening.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { updateSettings } from '../../../src/manager/tasks/service-settings.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { neededBy, versionOf } from '../cluster/cluster-programs.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import type { ProgramEvent } from '../machine/simulated-engine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { checkOneServer, checkStepAlone } from './cluster-databases.ts'

/** The life of one container. Times are those of the simulation, not of its machine. */
export interface Run {
  readonly task: Task
  readonly machine: SimMachine
  readonly startMs: number
  /** true once its health check has passed, or if it has none */
  hasPassed: boolean
  listenMs?: number
  /** when it became unhealthy, or ended without a signal */
  breakMs?: number
  isSignalled?: true
  end?: { readonly atMs: number; readonly code: number }
}

/** Without faults, managers have heard of an event after this time, and have acted on it. */
export const NEWS_MS = 500
const FAILURES_IN_A_LOOP = 3
/** how long a program tries to reach the service that it needs */
const CONNECT_MS = 300

/** The slot of a replicated service, or the node of a global one. */
export function placeOf({ slot, nodeId }: Task): string {
  return slot > 0 ? `${slot}` : nodeId
}

export class Client {
  /** whether no fault is active, so that managers and nodes can know what the client knows */
  readonly isCalm: () => boolean
  /** called before the event has changed the run */
  readonly observers = new Set<(run: Run, event: ProgramEvent) => void>()
  readonly #cluster: SimulatedCluster
  /** by the ids of tasks */
  readonly #runs = new Map<string, Run>()
  /** by the ids of services, the oldest first */
  readonly #ofService = new Map<string, Run[]>()
  readonly #running = new Set<Run>()
  /**
   * Tasks whose predecessor listened when they were created, and beside which other replicas have answered ever since. Of others, nobody
   * can know that they will ever listen without getting traffic first.
   */
  readonly #replacements = new Set<string>()
  /** since when a started program has got no traffic although no other replica does */
  readonly #withheldSinceMs = new Map<Run, number>()

  constructor(cluster: SimulatedCluster, isCalm: () => boolean) {
    this.#cluster = cluster
    this.isCalm = isCalm
    cluster.observers.add((event, view) => this.#observe(event, view))
    for (const machine of cluster.machines)
      machine.engine.onProgram = (task, event) =>
        cluster.guard(() => {
          if (event.kind === 'start') for (const check of [checkOneServer, checkStepAlone]) check(machine.engine, task)
          this.#follow(machine, task, event)
        })
  }

  /** The containers that run now, on all machines. */
  running(): readonly Run[] {
    return [...this.#running]
  }

  /** Whether the task's program would answer a connection, as far as the cluster can be asked to know. */
  works(taskId: string): boolean {
    const run = this.#runs.get(taskId)
    return run !== undefined && this.#hasBegun(run) && run.breakMs === undefined && !run.isSignalled
  }

  /** Also true for a task that has failed too recently for managers to know. */
  seemsToWork(taskId: string): boolean {
    const run = this.#runs.get(taskId)
    return this.works(taskId) || (run !== undefined && this.#hasBegun(run) && this.#isNews(run.breakMs))
  }

  /** How many of the service's programs work and get connections. */
  servingCount(serviceId: string): number {
    const serves = ({ task }: Run): boolean =>
      task.serviceId === serviceId && this.works(task.id) && (!hasAddress(task) || this.#senderTo(task) !== undefined)
    return this.running().filter(serves).length
  }

  /** The containers that have ended, and to which a kernel still sends connections. */
  endedWithTraffic(): readonly Run[] {
    return [...this.#runs.values()].filter(({ task, end }) => end && this.#senderTo(task))
  }

  /** The programs of the service with this name that work and listen. */
  answering(name: string): readonly Run[] {
    return this.running().filter(
      ({ task, listenMs }) => task.serviceName === name && listenMs !== undefined && this.works(task.id),
    )
  }

  /** The places in which the service's present version works, or has done its work. */
  placesAtWork({ id, spec }: Service): ReadonlySet<string> {
    const atWork = (this.#ofService.get(id) ?? []).filter(
      ({ task, end, isSignalled }) =>
        versionOf(task.spec) === versionOf(spec.TaskTemplate) &&
        (this.seemsToWork(task.id) || (end?.code === 0 && !isSignalled)),
    )
    return new Set(atWork.map(({ task }) => placeOf(task)))
  }

  /** Why nobody may say that the service has converged; undefined if it has. */
  lackOf(service: Service): string | undefined {
    const { Name, Mode, TaskTemplate, UpdateConfig, RollbackConfig } = service.spec
    // A rollback runs no migration.
    const replicas = service.jobStatus?.isIdle ? 0 : (Mode?.Replicated?.Replicas ?? 0)
    const { size } = this.placesAtWork(service)
    if (size < replicas) return `${size} of ${replicas} replicas of ${Name} work`
    const monitorMs = Math.min(updateSettings(UpdateConfig).monitorMs, updateSettings(RollbackConfig).monitorMs)
    const isCurrent = (task: Task): boolean => versionOf(task.spec) === versionOf(TaskTemplate)
    return this.crashLoop(service, isCurrent, monitorMs - NEWS_MS)
  }

  /** Describes a slot whose last programs are current and have all failed, unless another one has run there for `provenMs`. */
  crashLoop({ id, spec }: Service, isCurrent: (task: Task) => boolean, provenMs: number): string | undefined {
    const nowMs = this.#cluster.clock.nowMs()
    const runs = (this.#ofService.get(id) ?? []).filter(({ task }) => task.slot > 0)
    for (const slot of new Set(runs.map(({ task }) => task.slot))) {
      const there = runs.filter(({ task }) => task.slot === slot)
      const isOver = ({ end }: Run): boolean => end !== undefined && !this.#isNews(end.atMs)
      const hasFailed = ({ task, breakMs, end, startMs }: Run): boolean =>
        isCurrent(task) && breakMs !== undefined && end?.code !== 0 && breakMs - startMs < 60_000 - NEWS_MS
      const last = there.filter(isOver).slice(-FAILURES_IN_A_LOOP)
      if (last.length < FAILURES_IN_A_LOOP || !last.every(hasFailed)) continue
      const isProven = (run: Run): boolean => !isOver(run) && (!isCurrent(run.task) || nowMs - run.startMs >= provenMs)
      if (!there.some(isProven)) return `${spec.Name}.${slot} has failed ${FAILURES_IN_A_LOOP} times in a row`
    }
    return undefined
  }

  /** Ends the programs that miss the service that they need, and checks where connections go. @throws {ClusterViolation} */
  look(): void {
    const nowMs = this.#cluster.clock.nowMs()
    for (const run of this.running()) {
      const { task, machine, startMs, listenMs } = run
      this.#checkNotWithheld(run)
      const needed = neededBy(task.spec)
      if (needed !== undefined) this.#checkNotTooEarly(run, needed)
      if (needed !== undefined && nowMs - startMs >= CONNECT_MS && this.answering(needed).length === 0)
        machine.engine.crash(task.id, 1)
      if (listenMs !== undefined || !this.#replacements.has(task.id)) continue
      this.#cluster.mark('client: a replacement does not listen yet')
      const sender = this.#senderTo(task)
      if (sender)
        throw new ClusterViolation(
          'no traffic before a replacement listens',
          `${sender.host} sends connections to ${task.serviceName}.${placeOf(task)} (${task.id})`,
        )
    }
  }

  #checkNotTooEarly({ task, startMs }: Run, needed: string): void {
    const { RestartPolicy, ContainerSpec } = task.spec
    if (RestartPolicy?.Condition !== 'none' || !ContainerSpec?.Env?.some((entry) => entry.includes(`://${needed}/`)))
      return
    const servers = this.running().filter((run) => run.task.serviceName === needed)
    const isImporting = (run: Run): boolean => run.listenMs === undefined && startMs - run.startMs < CLOSED_MAX_MS / 2
    if (servers.length > 0 && servers.every(isImporting))
      throw new ClusterViolation(
        'a task with one attempt starts only when its database listens',
        `${task.serviceName} (${task.id}) runs, and ${needed} does not listen yet`,
      )
  }

  #checkNotWithheld(run: Run): void {
    const { task, hasPassed, listenMs, isSignalled } = run
    const nowMs = this.#cluster.clock.nowMs()
    const view = this.#cluster.leader()?.manager?.store
    const isWanted = view?.get('task', task.id)?.desiredState === 'running' && !isSignalled
    const waits = isWanted && hasPassed && listenMs === undefined && hasAddress(task) && !this.#senderTo(task)
    const isAlone = waits && !this.#othersOf(task).some((other) => this.#senderTo(other.task))
    const sinceMs = this.#withheldSinceMs.get(run) ?? nowMs
    if (!isAlone || !this.isCalm() || taskHookLabel(task.serviceLabels)) this.#withheldSinceMs.delete(run)
    else if (nowMs - sinceMs <= 3 * NEWS_MS) this.#withheldSinceMs.set(run, sinceMs)
    else
      throw new ClusterViolation(
        'nothing is withheld while no other replica serves',
        `${task.serviceName}.${placeOf(task)} (${task.id})`,
      )
  }

  #othersOf({ id, serviceId }: Task): readonly Run[] {
    return this.running().filter(({ task }) => task.serviceId === serviceId && task.id !== id)
  }

  /** Whether other replicas get traffic, and all that do are known to listen. */
  #hasAnsweringPeers(task: Task, view: StoreView): boolean {
    const isUp = ({ id, nodeId }: Task): boolean => {
      const stored = view.get('task', id)
      const runs = stored?.desiredState === 'running' && stored.status.state === 'running' && !stored.status.error
      return runs && view.get('node', nodeId)?.status.state !== 'down'
    }
    const peers = this.#othersOf(task).filter((run) => isUp(run.task))
    return peers.length > 0 && peers.every((run) => this.#isSeenListening(run))
  }

  #isSeenListening({ task, listenMs, startMs }: Run): boolean {
    if (listenMs === undefined || !this.works(task.id)) return false
    // Workers poll for listeners. The manual states these pauses.
    const ageMs = listenMs - startMs
    const pauseMs = task.endpoint?.spec.Ports?.length ? Math.min(ageMs / 20, 2_000) : ageMs / 2
    return !this.#isNews(listenMs + pauseMs)
  }

  #hasBegun({ task, hasPassed, listenMs }: Run): boolean {
    return hasPassed && (listenMs !== undefined || !hasAddress(task) || !this.#replacements.has(task.id))
  }

  #isNews(atMs: number | undefined): boolean {
    return atMs !== undefined && this.#cluster.clock.nowMs() - atMs <= NEWS_MS
  }

  #senderTo({ id, attachments }: Task): SimMachine | undefined {
    return this.#cluster.machines.find(({ dataPlane }) =>
      attachments.some(({ networkId }) => dataPlane.state.endpoints.get(`${id}/${networkId}`)?.serving),
    )
  }

  #observe({ old, new: task }: StoreEvent, view: StoreView): void {
    const before = task?.kind === 'task' && !old ? this.#runs.get(task.origin?.predecessorId ?? '') : undefined
    if (task && before && this.#isSeenListening(before)) this.#replacements.add(task.id)
    for (const id of this.#replacements) {
      const stored = view.get('task', id)
      const hasListened = this.#runs.get(id)?.listenMs !== undefined
      if (!stored || hasListened || !this.#hasAnsweringPeers(stored, view)) this.#replacements.delete(id)
    }
  }

  #follow(machine: SimMachine, task: Task, event: ProgramEvent): void {
    const nowMs = this.#cluster.clock.nowMs()
    if (event.kind === 'start') this.#add({ task, machine, startMs: nowMs, hasPassed: !event.hasHealthCheck })
    const run = this.#runs.get(task.id)!
    for (const observe of this.observers) observe(run, event)
    if (event.kind === 'listen') run.listenMs = nowMs
    if (event.kind === 'healthy') run.hasPassed = true
    if (event.kind === 'signal' || event.kind === 'kill') run.isSignalled = true
    if ((event.kind === 'unhealthy' || event.kind === 'exit') && !run.isSignalled) run.breakMs ??= nowMs
    if (event.kind !== 'exit') return
    run.end = { atMs: nowMs, code: event.code }
    this.#running.delete(run)
  }

  #add(run: Run): void {
    const { id, serviceId } = run.task
    this.#runs.set(id, run)
    this.#ofService.set(serviceId, [...(this.#ofService.get(serviceId) ?? []), run])
    this.#running.add(run)
  }
}

function hasAddress({ attachments }: Task): boolean {
  return attachments.some(({ addresses }) => addresses.length > 0)
}
