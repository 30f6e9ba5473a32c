// Keeps the scene up to date from the engines, the kernels and the answers of commands. Of a task it knows only what its container shows.

import type { Service as StoredService, Task } from '../../../src/api/objects.ts'
import type { ProgramEvent } from '../machine/simulated-engine.ts'
import { namesWait, WaitingCommand } from '../users/waiting-command.ts'
import { type Case, has, isBad, isCheckedEarly, servicesOf } from './case.ts'
import type { CaseCluster } from './case-cluster.ts'
import { type CaseNode, LEADER } from './case-node.ts'
import { NEWS_MS } from './checks.ts'
import type { Moment } from './judge.ts'
import {
  allows,
  beside,
  type Client,
  type Container,
  containerTitle,
  isAlone,
  isUndisturbed,
  isUpdating,
  type Machine,
  type Request,
  running,
  type Scene,
  type Service,
  UNSTARTED,
} from './scene.ts'
import { programOf, volumeName } from './service-spec.ts'

export const TICK_MS = 1_000

export class Watch {
  readonly scene: Scene
  readonly #cluster: CaseCluster
  readonly #onMoment: (moment: Moment) => void
  readonly #trace: (text: string) => void
  readonly #containers = new Map<string, Container>()
  /** the volume of each write that was ever made */
  readonly #writes = new Map<string, string>()
  readonly #commands = new Map<Service, WaitingCommand>()
  /** A scale down may cost any container, until all nodes have heard of it. */
  readonly #scaledDown = new Set<Service>()

  constructor(cluster: CaseCluster, given: Case, onMoment: (moment: Moment) => void, trace: (text: string) => void) {
    this.#cluster = cluster
    this.#onMoment = onMoment
    this.#trace = trace
    const machines = cluster.nodes.map(
      ({ name }): Machine => ({ name, isDrained: false, hasLabel: true, isConnected: true, wasAway: false }),
    )
    const services = servicesOf(given).map((named): Service => {
      return {
        ...named,
        replicas: 0,
        program: 'good',
        image: '',
        updateState: '',
        namesWait: false,
        homes: new Map(),
        failedPulls: new Set(),
        containers: [],
        clients: [],
      }
    })
    this.scene = { nowMs: 0, steps: new Set(), stepMs: 0, surpriseMs: -Infinity, machines, services }
    for (const node of cluster.nodes) node.engine.onProgram = (task, event) => this.#follow(node, task, event)
    cluster.store.subscribe((events) => {
      for (const { old, new: next } of events)
        if (next?.kind === 'service') this.#inspect(next, old?.kind === 'service' ? old : undefined)
      if (events.some(({ objectKind }) => objectKind !== 'task')) this.look()
    })
  }

  look(): void {
    const { scene } = this
    scene.nowMs = this.#cluster.clock.nowMs()
    for (const machine of scene.machines) this.#lookAtMachine(machine)
    for (const service of scene.services) {
      const stored = this.#cluster.store.byName('service', service.name)
      if (!stored) continue
      service.homes = this.#homesOf(service)
      service.clients = scene.machines.flatMap((machine): Client[] => {
        const targets = this.#nodeOf(machine)
          .kernel.targetsOf(stored.id)
          ?.map((id) => this.#containers.get(id)!)
        return targets && !service.owner
          ? [{ ...service.clients.find((one) => one.machine === machine), machine, targets }]
          : []
      })
      for (const one of service.containers)
        one.isDownAlone &&= !one.machine.isConnected && this.#nodeOf(one.machine).hasSwarmd && !one.owner?.endedBy
      for (const one of running(service)) {
        for (const request of this.#requestsFor(one, stored)) one.askedBy.add(request)
        one.askedMs = one.askedBy.size > 0 ? (one.askedMs ?? scene.nowMs) : undefined
        one.wasCutOff ||= !one.machine.isConnected
        one.isOvertaken ||= one.endedBy === 'cluster' && !isAlone(one)
        one.hasRival ||= beside(one).some((other) => other.wasCutOff || one.wasCutOff)
      }
    }
  }

  /** Clients send their requests, and waiting commands ask again. */
  tick(): void {
    const { store, hasLeader } = this.#cluster
    this.look()
    const { nowMs, surpriseMs, stepMs, machines } = this.scene
    const isCalm = nowMs - Math.max(surpriseMs, stepMs) > NEWS_MS && machines.every(({ isConnected }) => isConnected)
    for (const service of this.scene.services) {
      this.#sendRequests(service)
      if (isCalm && this.#scaledDown.delete(service)) for (const one of running(service)) one.askedBy.delete('scale')
      service.namesWait =
        isUpdating(service) && (!hasLeader || namesWait(store, store.byName('service', service.name)!))
    }
    for (const [service, command] of hasLeader ? this.#commands : []) {
      const { kind } = command.look(store, store.byName('service', service.name)!, this.scene.nowMs)
      if (kind !== 'converged' && kind !== 'failed') continue
      this.#commands.delete(service)
      this.#trace(`the command for ${service.name} has ${kind}`)
      if (kind === 'converged') this.#onMoment({ at: 'success', service })
      else if (isUndisturbed(service, this.scene)) this.#onMoment({ at: 'failure', service })
    }
  }

  #sendRequests(service: Service): void {
    const reached = new Set<Container>()
    for (const client of service.clients) {
      const { machine, targets, held } = client
      const answers = (one: Container): boolean => one.answers && this.#cluster.passes(machine.name, one.machine.name)
      for (const one of targets.filter(answers)) reached.add(one)
      const holdsOn = held && answers(held) && this.#nodeOf(machine).kernel.keepsConnectionsTo(held.id)
      if (has(service, 'memory') && !holdsOn) client.held = targets.find(answers)
    }
    for (const one of running(service).filter((each) => reached.has(each) || (each.answers && each.owner?.hasServed))) {
      if (!one.hasServed) this.#trace(`${containerTitle(one)} serves`)
      one.hasServed = true
      // The other services stand for those that have no visitor during a cut.
      if (!has(service, 'memory')) continue
      one.writtenForMs += TICK_MS
      this.#nodeOf(one.machine).kernel.visited.add(one.id)
    }
  }

  #lookAtMachine(machine: Machine): void {
    const cluster = this.#cluster
    const { spec, status } = cluster.store.get('node', machine.name)!
    const isMisjudged = (): boolean => machine.listed !== (machine.isConnected ? 'ready' : 'down')
    const wasMisjudged = isMisjudged()
    machine.isDrained = spec.Availability === 'drain'
    machine.hasLabel = spec.Labels?.fit !== undefined
    machine.isConnected =
      cluster.hasLeader && this.#nodeOf(machine).hasSwarmd && cluster.passes(machine.name, LEADER.host)
    machine.wasAway ||= !machine.isConnected || machine.isDrained || !machine.hasLabel
    machine.listed = cluster.hasLeader ? status.state : undefined
    if (wasMisjudged || isMisjudged()) this.scene.surpriseMs = this.scene.nowMs
  }

  #inspect(stored: StoredService, before: StoredService | undefined): void {
    const { spec, updateStatus: { State = '', Message = '' } = {} } = stored
    const service = this.scene.services.find(({ name }) => name === spec.Name)!
    const isNews = State !== service.updateState
    const rollsBackItself = isNews && Message.startsWith('update rolled back')
    this.look()
    if (isNews && State.endsWith('completed')) this.#onMoment({ at: 'success', service })
    if ((isNews && State.endsWith('paused')) || rollsBackItself) this.#onMoment({ at: 'failure', service })
    if (stored.specVersion !== before?.specVersion && !rollsBackItself)
      this.#commands.set(service, new WaitingCommand(stored, before))
    const replicas = spec.Mode?.Replicated?.Replicas ?? service.shape.replicas
    if (replicas < service.replicas) this.#scaledDown.add(service)
    service.replicas = replicas
    service.image = spec.TaskTemplate?.ContainerSpec?.Image ?? ''
    service.program = programOf(service.image)
    service.updateState = State
  }

  #homesOf({ name }: Service): Service['homes'] {
    const homes = new Map<string, readonly Machine[]>()
    for (const machine of this.scene.machines)
      for (const { service, slot } of this.#cluster.store.volumesOfNode(machine.name).flatMap(({ slots }) => slots))
        if (service === name && slot > 0) homes.set(`${slot}`, [...(homes.get(`${slot}`) ?? []), machine])
    return homes
  }

  *#requestsFor({ service, image, machine, place, owner }: Container, { rebalance }: StoredService): Iterable<Request> {
    const volume = this.#cluster.store.volumeAt(machine.name, volumeName(service.name, place))
    if (image !== service.image) yield 'update'
    if (this.#scaledDown.has(service)) yield 'scale'
    if (!allows(machine, service) || volume?.move?.cause === 'drain') yield 'node'
    if (rebalance?.state === 'running' || (volume?.move && volume.move.cause !== 'drain')) yield 'move'
    if (owner && (owner.askedBy.size > 0 || owner.endedBy || owner.hasRival)) yield 'pod'
  }

  #follow(node: CaseNode, task: Task, event: ProgramEvent): void {
    const { kind } = event
    const known = this.#containers.get(task.id)
    const one = known ?? this.#add(node, task)
    this.#trace(`${containerTitle(one)} ${kind}`)
    for (const { id, name } of node.volumes.disks().flatMap(({ writes }) => writes)) this.#writes.set(id, name)
    node.kernel.attachmentsChanged()
    this.look()
    if (kind === 'start') {
      this.#onMoment({ at: known ? 'restart' : 'start', one })
      Object.assign(one, {
        startMs: this.scene.nowMs,
        writtenForMs: 0,
        isDownAlone: false,
        endedBy: undefined,
        endMs: undefined,
      })
    } else if (kind === 'exit')
      this.#end(one, !node.isOn ? 'power' : event.code !== 0 ? 'crash' : one.program === 'job' ? 'success' : 'operator')
    else if (one.endedBy) return
    else if (kind === 'signal' || kind === 'kill') {
      this.#onMoment({ at: 'stop', one })
      Object.assign(one, { endedBy: 'cluster', answers: false })
    } else if (kind === 'unhealthy') Object.assign(one, { endedBy: 'crash', hasFailed: true })
    else if (kind === (one.program === 'peers' || isCheckedEarly(one.program) ? 'healthy' : 'listen'))
      Object.assign(one, { answers: true, hasAnswered: true, answersSinceMs: this.scene.nowMs })
  }

  #end(one: Container, cause: Container['endedBy']): void {
    one.endedBy ??= cause
    one.endMs = this.scene.nowMs
    one.answers = false
    if (one.endedBy !== 'crash' && one.endedBy !== 'operator') return
    one.hasFailed = true
    one.isDownAlone = one.endedBy === 'crash' && one.hasServed && one.askedBy.size === 0
    if (!isBad(one.program)) this.scene.surpriseMs = one.endMs
  }

  #add(node: CaseNode, { id, serviceName, slot, spec, joinedTaskId = '' }: Task): Container {
    const service = this.scene.services.find(({ name }) => name === serviceName)!
    const place = service.replicas === 'global' ? node.name : `${slot}`
    const image = spec.ContainerSpec?.Image ?? ''
    const one: Container = {
      id,
      service,
      place,
      machine: this.scene.machines.find(({ name }) => name === node.name)!,
      image,
      program: programOf(image),
      owner: this.#containers.get(joinedTaskId),
      missingWrites: this.#missingWrites(node, volumeName(serviceName, place)),
      ...UNSTARTED,
      askedBy: new Set(),
    }
    service.containers.push(one)
    this.#containers.set(id, one)
    return one
  }

  #missingWrites(node: CaseNode, volume: string): number {
    const own = new Set(node.volumes.volumes.get(volume)?.writes.map(({ id }) => id))
    const all = [...this.#writes].filter(([, name]) => name === volume)
    return all.filter(([id]) => !own.has(id)).length
  }

  #nodeOf(machine: Machine): CaseNode {
    return this.#cluster.nodes[this.scene.machines.indexOf(machine)]!
  }
}
