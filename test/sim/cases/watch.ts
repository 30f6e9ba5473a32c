// Keeps the scene of a case up to date from the engines and kernels, and from what the API shows of services, nodes and moves.

import type { Task } from '../../../src/api/objects.ts'
import type { ProgramEvent } from '../machine/simulated-engine.ts'
import { type Case, servicesOf } from './case.ts'
import type { CaseCluster } from './case-cluster.ts'
import type { CaseNode } from './case-node.ts'
import {
  type Container,
  latest,
  leastOf,
  type Machine,
  type Reason,
  running,
  type Scene,
  type Service,
  serves,
} from './scene.ts'
import { programOf, volumeName } from './service-spec.ts'

/** `start`: the container has started. `stop`: the cluster is about to signal or kill it. `refusal`: a kernel has ceased to send it connections, and knows no other replica that answers. */
export type Moment = 'start' | 'stop' | 'refusal'

const PEER_CHECK_MS = 500
/** A container that outlives a scale down by this long was not meant. */
const SCALE_MS = 2_000
/** An engine has started a container within this time. */
const START_MS = 100
/** A decision is stored within this time. */
const COMMIT_MS = 10

export class Watch {
  readonly scene: Scene
  readonly #cluster: CaseCluster
  readonly #onMoment: (moment: Moment, container: Container) => void
  readonly #trace: (container: Container, what: string) => void
  readonly #running = new Map<string, Container>()
  readonly #all = new Map<string, Container>()
  /** the containers whose health check is about to pass */
  readonly #joining = new Set<Container>()
  /** the containers that have crashed without a leader, until their task answers again or that state ends */
  readonly #crashed = new Map<Container, CaseNode>()

  /** by task id */
  readonly #runningMs = new Map<string, number>()
  readonly #orders = new Map<string, Pick<Container, 'orderedMs' | 'isCalledOff' | 'isRolledBack'>>()

  constructor(
    cluster: CaseCluster,
    given: Case,
    onMoment: (moment: Moment, container: Container) => void,
    trace: (container: Container, what: string) => void,
  ) {
    this.#cluster = cluster
    this.#onMoment = onMoment
    this.#trace = trace
    const settled = {
      isDrained: false,
      hasLabel: true,
      isReachable: true,
      isSilent: false,
      drainedMs: -Infinity,
      silentMs: -Infinity,
      unsettledMs: -Infinity,
    }
    const machines = cluster.nodes.map(({ name }): Machine => ({ name, ...settled }))
    const services = servicesOf(given).map((named): Service => {
      const { replicas, program } = named.shape
      return {
        ...named,
        replicas,
        program,
        image: '',
        updateState: '',
        changedMs: 0,
        pausedMs: undefined,
        containers: [],
      }
    })
    this.scene = { nowMs: 0, faultMs: -Infinity, electionMs: -Infinity, machines, services }
    for (const node of cluster.nodes) {
      node.engine.onProgram = (task, event) => this.#follow(node, task, event)
      node.kernel.onChange = () => this.look()
    }
    cluster.store.subscribe((events) => {
      for (const { new: next } of events) if (next?.kind === 'task') this.#noteOrder(next)
      if (events.some(({ objectKind }) => objectKind !== 'task')) this.look()
    })
  }

  /** Call this when a fault has begun or ended. */
  look(): void {
    const { scene } = this
    scene.nowMs = this.#cluster.clock.nowMs()
    for (const [at, node] of this.#cluster.nodes.entries()) this.#lookAtMachine(scene.machines[at]!, node)
    for (const service of scene.services) this.#lookAtService(service)
    const heard = this.#cluster.nodes.filter((_, at) => scene.machines[at]!.isReachable)
    for (const container of this.#running.values()) {
      const getsTraffic = heard.some((node) => node.sendsTo(container.id, heard))
      if (getsTraffic !== container.getsTraffic) container.withdrawnMs = getsTraffic ? undefined : scene.nowMs
      container.getsTraffic = getsTraffic
      container.wasSilent ||= container.machine.isSilent
      this.#noteReasons(container)
      if (container.program === 'peers') this.#findPeers(container)
    }
    for (const [container, node] of this.#crashed) {
      const isAlone = container.machine.isSilent && node.isOn
      if (!isAlone || this.#all.get(container.id)!.answers) this.#crashed.delete(container)
      else container.downAloneMs = scene.nowMs - container.endMs!
    }
    for (const service of scene.services) this.#lookAtSenders(service, heard)
    // A place whose container has ended may get a reason too, such as the move of its volume.
    for (const container of scene.services.flatMap(latest))
      if (container.endMs !== undefined) this.#noteReasons(container)
    for (const container of this.#running.values()) {
      if (container.servedMs !== undefined || !serves(container)) continue
      container.servedMs = scene.nowMs
      this.#trace(container, 'serves')
    }
  }

  /** A task on a silent node is only given up for the time being. Its stop is ordered when the node returns, if at all. */
  #noteOrder({ id, serviceId, desiredState, unknownSince, status }: Task): void {
    const nowMs = this.#cluster.clock.nowMs()
    if ((status.state === 'running' || unknownSince) && !this.#runningMs.has(id)) this.#runningMs.set(id, nowMs)
    if (desiredState === 'ready' || desiredState === 'running' || unknownSince || this.#orders.has(id)) return
    this.#orders.set(id, {
      orderedMs: nowMs,
      isCalledOff: nowMs - (this.#runningMs.get(id) ?? nowMs) < COMMIT_MS,
      isRolledBack: this.#cluster.store.get('service', serviceId)?.updateStatus?.State === 'rollback_started',
    })
  }

  #lookAtMachine(machine: Machine, node: CaseNode): void {
    const cluster = this.#cluster
    const spec = cluster.store.get('node', node.name)!.spec
    const isDrained = spec.Availability === 'drain'
    const hasLabel = spec.Labels?.fit !== undefined
    const isReachable = node.isOn && !cluster.isCutOff(node.name)
    const isSilent = !isReachable || cluster.isLeaderCutOff
    if (isDrained && !machine.isDrained) machine.drainedMs = this.scene.nowMs
    if (isSilent && !machine.isSilent) machine.silentMs = this.scene.nowMs
    if (isSilent || machine.isSilent) this.scene.faultMs = this.scene.nowMs
    if (isSilent || machine.isSilent || isDrained !== machine.isDrained || hasLabel !== machine.hasLabel)
      machine.unsettledMs = this.scene.nowMs
    Object.assign(machine, { isDrained, hasLabel, isReachable, isSilent })
  }

  #lookAtSenders(service: Service, heard: readonly CaseNode[]): void {
    const all = running(service)
    if (!all.some(({ wasSilent }) => wasSilent)) return
    const before = all.map(({ senders }) => senders)
    for (const container of all) {
      const names = heard.filter((node) => node.sendsTo(container.id, heard)).map(({ name }) => name)
      container.senders = this.scene.machines.filter(({ name }) => names.includes(name))
    }
    const refuses = (machine: Machine): boolean =>
      machine.isReachable && !all.some(({ answers, senders }) => answers && senders.includes(machine))
    for (const [at, container] of all.entries()) if (before[at]!.some(refuses)) this.#onMoment('refusal', container)
  }

  #lookAtService(service: Service): void {
    const stored = this.#cluster.store.byName('service', service.name)
    if (!stored) return
    const image = stored.spec.TaskTemplate?.ContainerSpec?.Image ?? ''
    const replicas = stored.spec.Mode?.Replicated?.Replicas ?? 'global'
    const updateState = stored.updateStatus?.State ?? ''
    if (image !== service.image || replicas !== service.replicas) service.changedMs = this.scene.nowMs
    service.pausedMs = updateState.endsWith('paused') ? (service.pausedMs ?? this.scene.nowMs) : undefined
    Object.assign(service, { image, program: programOf(image), replicas, updateState })
  }

  #noteReasons(container: Container): void {
    const { reasons, withdrawnMs, stopMs, endMs, wasSilent } = container
    const { nowMs } = this.scene
    for (const reason of this.#reasonsFor(container)) reasons.set(reason, nowMs)
    // Another node's silence delays the signal, but not the end of the traffic.
    const isSpared = (withdrawnMs ?? stopMs ?? endMs) === undefined && !wasSilent
    if (isSpared && nowMs - (reasons.get('scale') ?? nowMs) > SCALE_MS) reasons.delete('scale')
  }

  *#reasonsFor({ service, image, machine, place, owner }: Container): Iterable<Reason> {
    const { store } = this.#cluster
    const { name, replicas, shape } = service
    if (image !== service.image) yield 'update'
    if (replicas !== 'global' && this.#placesOf(service) > replicas) yield 'scale'
    if (machine.isDrained) yield 'drain'
    if (!machine.hasLabel && shape.traits.includes('constraint')) yield 'label'
    if (store.byName('service', name)?.rebalance?.state === 'running') yield 'rebalance'
    const move = store.volumeAt(machine.name, volumeName(name, place))?.move
    if (move) yield 'move'
    if (move?.cause === 'user') yield 'named node'
    if (owner && (owner.reasons.size > 0 || owner.stopMs !== undefined || owner.endMs !== undefined)) yield 'pod'
  }

  /** The slots that `service ps` lists as wanted, or that have a container. */
  #placesOf(service: Service): number {
    const { store } = this.#cluster
    const tasks = store.tasksOfService(store.byName('service', service.name)!.id)
    const wanted = tasks.filter(({ desiredState }) => desiredState === 'ready' || desiredState === 'running')
    return new Set([...wanted.map(({ slot }) => `${slot}`), ...running(service).map(({ place }) => place)]).size
  }

  #findPeers(container: Container): void {
    const { service, machine, id } = container
    if (this.#joining.has(container) || !machine.isReachable) return
    const peers = running(service).filter((peer) => peer.machine.isReachable && peer.stopMs === undefined)
    if (2 * new Set(peers.map(({ place }) => place)).size <= leastOf(service, this.scene)) return
    this.#joining.add(container)
    const { engine } = this.#cluster.nodes.find(({ name }) => name === machine.name)!
    this.#cluster.clock.setTimer(PEER_CHECK_MS, () => engine.setHealth(id, 'healthy'))
  }

  #follow(node: CaseNode, task: Task, { kind }: ProgramEvent): void {
    // The rules for a start are about the leader's decisions, and a worker restarts a task without one.
    const isFirstStart = kind === 'start' && !this.#all.has(task.id)
    const container = kind === 'start' ? this.#add(node, task) : this.#all.get(task.id)!
    const isStop = (kind === 'signal' || kind === 'kill') && container.stopMs === undefined
    const { scene } = this
    this.#trace(container, kind)
    if (isStop) Object.assign(container, this.#orders.get(task.id))
    if (isFirstStart || isStop) {
      this.look()
      this.#onMoment(isStop ? 'stop' : 'start', container)
    }
    const nowMs = this.#cluster.clock.nowMs()
    if (isStop) container.stopMs = nowMs
    if (kind === (container.program === 'peers' ? 'healthy' : 'listen')) container.answers = true
    container.hasAnswered ||= container.answers
    if (kind === 'exit') {
      container.endMs = nowMs
      if (container.stopMs === undefined && container.program !== 'broken') scene.faultMs = nowMs
      if (container.stopMs === undefined) this.#crashed.set(container, node)
      this.#running.delete(task.id)
    }
    if (container.stopMs !== undefined || container.endMs !== undefined) container.answers = false
    this.look()
  }

  #add(node: CaseNode, task: Task): Container {
    const service = this.scene.services.find(({ name }) => name === task.serviceName)!
    const place = task.slot > 0 ? `${task.slot}` : node.name
    const image = task.spec.ContainerSpec?.Image ?? ''
    const container: Container = {
      id: task.id,
      service,
      place,
      machine: this.scene.machines.find(({ name }) => name === node.name)!,
      image,
      program: programOf(image),
      hasCheck: task.spec.ContainerSpec?.Healthcheck !== undefined,
      startMs: this.#cluster.clock.nowMs(),
      owner: this.#all.get(task.joinedTaskId ?? ''),
      missingWrites: this.#missingWrites(node, volumeName(service.name, place)),
      reasons: new Map(),
      answers: false,
      hasAnswered: false,
      getsTraffic: false,
      withdrawnMs: undefined,
      senders: [],
      servedMs: undefined,
      stopMs: undefined,
      endMs: undefined,
      // A worker that restarts a task has no session yet, even if the network has just healed.
      wasSilent: this.#all.get(task.id)?.wasSilent ?? false,
      downAloneMs: 0,
    }
    // A start that is under way when its place is scaled away cannot be called back.
    const scaledMs =
      latest(service)
        .find((one) => one.place === place)
        ?.reasons.get('scale') ?? -Infinity
    if (container.startMs - scaledMs < START_MS) container.reasons.set('scale', scaledMs)
    service.containers.push(container)
    this.#running.set(task.id, container)
    this.#all.set(task.id, container)
    return container
  }

  #missingWrites(node: CaseNode, volume: string): number {
    const own = new Set(node.volumes.volumes.get(volume)?.writes.map(({ id }) => id))
    const all = this.#cluster.nodes.flatMap(({ volumes }) => volumes.disks()).flatMap(({ writes }) => writes)
    return new Set(all.filter(({ name, id }) => name === volume && !own.has(id)).map(({ id }) => id)).size
  }
}
