// Cases in which an operator moves, resets and retires the bind-mounted folder of a database. They have steps and checks of their own,
// because their services and nodes come and go. Each step waits for the consequences of the one before.

import fc from 'fast-check'
import type { Node, Service, Task } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { errorMessage } from '../../../src/lib/errors.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { removeNode } from '../../../src/manager/control/cluster/nodes.ts'
import { createService, removeService } from '../../../src/manager/control/services/services.ts'
import { volumeBlockers } from '../../../src/manager/volumes/removal/retirement.ts'
import { VirtualClock } from '../world/virtual-clock.ts'
import { wrapped } from './case.ts'
import { CaseCluster } from './case-cluster.ts'
import type { CaseNode } from './case-node.ts'
import { changeNode, changeService } from './perform.ts'

const STEPS = [
  'scale to 1',
  'scale to 2',
  'scale to 0',
  'drain',
  'activate',
  'power off',
  'power on',
  'move the folder',
  'copy the folder',
  'unmount',
  'drain and unmount',
  'mount',
  'restart swarmd',
  'retire',
  'remove the service and retire',
  'remove by force',
  'reset on another node',
  'deploy again',
  'deploy another stack',
] as const

export interface FolderStep {
  readonly kind: (typeof STEPS)[number]
  /** counts the nodes that have a database first */
  readonly node: number
}

export const ANY_FOLDER_CASE: fc.Arbitrary<readonly FolderStep[]> = fc.array(
  fc.record({ kind: fc.constantFrom(...STEPS), node: fc.constantFrom(0, 0, 0, 1, 2) }),
  { minLength: 2, maxLength: 6 },
)

const PATH = '/srv/pg'
/** A node reports its folders and is found to be down within this time. */
const SETTLE_MS = 40_000

/**
 * Resolves with the broken checks.
 * @param isDeclared whether the server is an unknown program with the database label
 */
export function runFolderCase(steps: readonly FolderStep[], isDeclared: boolean): Promise<readonly string[]> {
  return new FolderRun(isDeclared).play(steps)
}

class FolderRun {
  readonly #clock = new VirtualClock()
  readonly #breaches: string[] = []
  readonly #cluster = new CaseCluster({
    given: { seed: 1, nodes: 3, hasLeftovers: false, services: [], steps: [] },
    clock: this.#clock,
    log: () => silentLog,
    fail: (error) => this.#breaches.push(errorMessage(error)),
  })
  /** by `service.slot`: the database that the replica has written, unless the operator has given it up */
  readonly #owned = new Map<string, string>()
  readonly #used = new Set<CaseNode>()
  readonly #forced = new Set<CaseNode>()
  /** by database: how many writes it has got */
  readonly #writes = new Map<string, number>()
  /** the database on each disk that is not mounted */
  readonly #unmounted = new Map<CaseNode, string>()
  /** Set once the operator has done something after which a server may take any copy, as the manual says. */
  #acceptsAnyCopy = false
  readonly #isDeclared: boolean
  #stack = 'app1'

  constructor(isDeclared: boolean) {
    this.#isDeclared = isDeclared
  }

  async play(steps: readonly FolderStep[]): Promise<readonly string[]> {
    for (const node of this.#cluster.nodes) {
      node.databases.set(PATH, '')
      node.engine.onProgram = (task, { kind }) => kind === 'start' && this.#started(node, task)
    }
    this.#cluster.start()
    await this.#settle()
    await this.#deploy()
    for (const step of steps) {
      await this.#perform(step)
      for (const node of this.#cluster.nodes) if (this.#runsServer(node)) this.#write(node)
      this.#checkWaits()
    }
    return this.#breaches
  }

  /** A server starts on its own database, with all that was written to it. */
  #started(node: CaseNode, { id, serviceName, slot }: Task): void {
    const replica = `${serviceName}.${slot}`
    const there = node.databases.get(PATH)
    const isOfSibling = [...this.#owned].some(([other, own]) => own === there && other.startsWith(`${serviceName}.`))
    const isCopy = this.#cluster.nodes.some((other) => other !== node && this.#databaseOn(other) === there)
    // A new replica makes a database of its own of any copy.
    const isFork = !this.#owned.has(replica) && ((isOfSibling && isCopy) || !this.#isHome(node))
    const found = there && !isFork ? there : id
    if (found !== (this.#owned.get(replica) ?? found))
      this.#breaches.push(`${replica} starts on ${node.name} without its data`)
    if (!this.#acceptsAnyCopy && (node.writes.get(PATH) ?? 0) < (this.#writes.get(found) ?? 0))
      this.#breaches.push(`${replica} starts on ${node.name} on older data`)
    node.databases.set(PATH, found)
    this.#owned.set(replica, found)
    this.#used.add(node)
    this.#write(node)
  }

  #write({ databases, writes }: CaseNode): void {
    const id = databases.get(PATH) ?? ''
    this.#writes.set(id, (this.#writes.get(id) ?? 0) + 1)
    writes.set(PATH, this.#writes.get(id)!)
  }

  #runsServer({ isOn, engine }: CaseNode): boolean {
    return isOn && engine.containers().some(({ state }) => state === 'running')
  }

  /** Whatever a task waits for still exists, or is on a node that is away. */
  #checkWaits(): void {
    const { store, nodes } = this.#cluster
    for (const { serviceName, slot, status, desiredState } of store.list('task')) {
      const [waits, name] = /it is in \S+ on (?:node (\w+)|a node)/.exec(status.error) ?? []
      if (!waits || status.state !== 'pending' || desiredState !== 'running') continue
      const node = nodes.find((one) => one.name === name)
      const own = this.#owned.get(`${serviceName}.${slot}`)
      const isAway = node ? !node.isOn : this.#forced.size > 0
      const found = node && this.#databaseOn(node)
      if (!isAway && !(found && found === own))
        this.#breaches.push(`${serviceName}.${slot} waits for nothing: ${status.error}`)
    }
  }

  /** Only the data of a present replica holds a node, or any data of a service at 0 replicas. */
  #checkHold(node: CaseNode): void {
    const wanted = this.#cluster.store.list('task').filter(({ desiredState }) => desiredState === 'running')
    const isNeeded = ({ serviceName, slot }: Task): boolean =>
      this.#owned.get(`${serviceName}.${slot}`) === this.#databaseOn(node)
    if (wanted.length > 0 && !wanted.some(isNeeded)) this.#breaches.push(`${node.name} is held for nothing`)
  }

  async #perform({ kind, node: number }: FolderStep): Promise<void> {
    const { store, nodes } = this.#cluster
    const members = nodes.filter(({ name }) => store.get('node', name))
    const byData = members.toSorted((a, b) => Number(!this.#isHome(a)) - Number(!this.#isHome(b)))
    const node = wrapped(byData, number)
    const fresh = members.find((one) => one !== node && one.isOn && !this.#used.has(one))
    const [replica] = [...this.#owned].find(([, id]) => id === node.databases.get(PATH)) ?? []
    const canMove = fresh && node.isOn && this.#isHome(node) && replica?.startsWith(`${this.#stack}_`)
    switch (kind) {
      case 'scale to 0':
      case 'scale to 1':
      case 'scale to 2':
        return this.#scale(Number(kind.at(-1)))
      case 'drain':
      case 'activate':
        return this.#set(node, kind === 'drain' ? 'drain' : 'active')
      case 'power off':
        if (node.isOn) node.powerOff()
        return this.#settle()
      case 'power on':
        if (!node.isOn) node.powerOn()
        return this.#settle()
      case 'move the folder':
        return canMove ? this.#move(node, fresh) : undefined
      case 'copy the folder':
        return canMove ? this.#copy(node, fresh) : undefined
      case 'drain and unmount':
        await this.#set(node, 'drain')
        return this.#unmount(node)
      case 'unmount':
        return this.#unmount(node)
      case 'mount':
        return this.#mount()
      case 'restart swarmd':
        node.killSwarmd()
        await this.#clock.advance(1_000)
        node.startSwarmd()
        return this.#settle()
      case 'retire':
        return members.length > 1 ? this.#retire(node) : undefined
      case 'remove the service and retire':
        await this.#remove()
        if (members.length > 1) await this.#retire(node)
        return this.#deploy()
      case 'remove by force':
        if (members.length === 1) return
        this.#forced.add(node)
        this.#acceptsAnyCopy = true
        node.powerOff()
        return this.#do(removeNode(this.#cluster.request(), node.name, true))
      case 'reset on another node':
        if (!canMove) return
        await this.#remove()
        this.#giveUp(node)
        node.databases.set(PATH, '')
        return this.#deploy([`node.hostname!=${node.name}`])
      case 'deploy again':
        await this.#remove()
        return this.#deploy()
      case 'deploy another stack':
        await this.#remove()
        this.#stack = `${this.#stack}1`
        return this.#deploy()
    }
  }

  async #move(from: CaseNode, to: CaseNode): Promise<void> {
    const replicas = this.#service().spec.Mode?.Replicated?.Replicas ?? 0
    await this.#scale(0)
    await this.#copy(from, to)
    from.databases.set(PATH, undefined)
    await this.#set(to, 'active')
    await this.#set(from, 'drain')
    await this.#scale(replicas || 1)
  }

  #copy(from: CaseNode, to: CaseNode): Promise<void> {
    to.databases.set(PATH, from.databases.get(PATH) ?? '')
    to.writes.set(PATH, from.writes.get(PATH) ?? 0)
    this.#used.add(to)
    return this.#settle()
  }

  /** A running server keeps its disk busy. */
  #unmount(node: CaseNode): Promise<void> {
    const id = node.databases.get(PATH)
    if (id && !this.#runsServer(node)) {
      this.#unmounted.set(node, id)
      node.databases.set(PATH, undefined)
    }
    return this.#settle()
  }

  #mount(): Promise<void> {
    for (const [node, id] of this.#unmounted) node.databases.set(PATH, id)
    this.#unmounted.clear()
    return this.#settle()
  }

  #databaseOn(node: CaseNode): string | undefined {
    return this.#unmounted.get(node) ?? node.databases.get(PATH)
  }

  /** Whether the node has the newest data of a database. */
  #isHome(node: CaseNode): boolean {
    const id = this.#databaseOn(node)
    return Boolean(id) && node.writes.get(PATH) === this.#writes.get(id ?? '')
  }

  /** The guide's steps, which end at the first refusal. */
  async #retire(node: CaseNode): Promise<void> {
    const isHeld = (): boolean => volumeBlockers(this.#cluster.store, node.name, this.#clock.wallMs()).length > 0
    await this.#set(node, 'drain')
    if (isHeld()) return this.#checkHold(node)
    if (node.isOn) node.powerOff()
    await this.#settle()
    this.#giveUp(node)
    await this.#do(removeNode(this.#cluster.request(), node.name, false))
  }

  #giveUp({ databases }: CaseNode): void {
    for (const [replica, id] of this.#owned) if (id === databases.get(PATH)) this.#owned.delete(replica)
  }

  #deploy(Constraints: readonly string[] = []): Promise<void> {
    const Mounts = [
      { Type: 'bind', Source: PATH, Target: '/var/lib/postgresql/data', BindOptions: { CreateMountpoint: true } },
    ] as const
    const spec: ServiceSpec = {
      Name: `${this.#stack}_db`,
      Labels: { [STACK_LABEL]: this.#stack, ...(this.#isDeclared && { 'io.swarmctl.database': Mounts[0].Target }) },
      TaskTemplate: {
        ContainerSpec: { Image: 'good:v0', Args: [this.#isDeclared ? 'keeper' : 'postgres'], Mounts },
        Placement: { Constraints, MaxReplicas: 1 },
      },
    }
    return this.#do(createService(this.#cluster.request(), spec, ''))
  }

  #remove(): Promise<void> {
    return this.#do(removeService(this.#cluster.request(), this.#service().id))
  }

  #scale(Replicas: number): Promise<void> {
    const scaled = (spec: ServiceSpec): ServiceSpec => ({ ...spec, Mode: { Replicated: { Replicas } } })
    return this.#do(changeService(this.#cluster, `${this.#stack}_db`, scaled))
  }

  #set({ name }: CaseNode, Availability: NonNullable<Node['spec']['Availability']>): Promise<void> {
    return this.#do(changeNode(this.#cluster, name, { Availability }))
  }

  #service(): Service {
    return this.#cluster.store.byName('service', `${this.#stack}_db`)!
  }

  async #do(request: Promise<unknown>): Promise<void> {
    await this.#clock.wait(request, SETTLE_MS)
    await this.#settle()
  }

  #settle(): Promise<void> {
    return this.#clock.advance(SETTLE_MS)
  }
}
