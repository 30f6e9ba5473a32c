// The commands and waits of which scenarios are written. Each lets virtual time pass until it is done.

import { type Feature, hasFeature } from '../../../src/api/feature-levels.ts'
import type { Node, Service } from '../../../src/api/objects.ts'
import type { ServiceSpec, TaskSpec } from '../../../src/api/spec.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { removeNetwork } from '../../../src/manager/control/networks/networks.ts'
import { createService, removeService, updateService } from '../../../src/manager/control/services/services.ts'
import { findProblems } from '../../../src/manager/problems/find-problems.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { Client } from '../checks/cluster-client.ts'
import type { Exit, Waits } from '../checks/cluster-waits.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { Program } from '../cluster/cluster-programs.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { registryChange } from '../users/cluster-disruptions.ts'
import { nodeUpdate, type Operation } from '../users/cluster-operator.ts'
import type { Command, Pipelines } from '../users/cluster-releases.ts'
import { type ClusterProperty, ClusterViolation } from '../world/cluster-violation.ts'
import type { Settings } from './cluster-scenarios.ts'

export interface StageOptions {
  readonly cluster: SimulatedCluster
  readonly client: Client
  readonly waits: Waits
  readonly pipelines: Pipelines | undefined
  readonly ask: (leader: SimMachine, operation: Operation) => Promise<void>
  readonly setCalm: (isCalm: boolean) => void
}

export const SECOND_NS = 1e9
/** for whatever has no time limit of its own */
export const TIMEOUT_MS = 240_000

export class Stage {
  readonly cluster: SimulatedCluster
  readonly client: Client
  readonly settings: Settings
  readonly #options: StageOptions
  #images = 0

  constructor(options: StageOptions, settings: Settings) {
    this.cluster = options.cluster
    this.client = options.client
    this.settings = settings
    this.#options = options
  }

  get view(): StoreView {
    return this.cluster.leader()!.manager!.store
  }

  get pipelines(): Pipelines {
    return this.#options.pipelines!
  }

  service(name: string): Service {
    return this.view.byName('service', name)!
  }

  nodeOf({ files }: SimMachine): Node {
    const { cluster } = this
    const manager = cluster.leader()?.manager ?? cluster.machines.find(({ manager }) => manager)?.manager
    return manager!.store.get('node', files?.nodeId ?? '')!
  }

  /** What `swarmctl status` says about the machine's node. */
  listed({ files }: SimMachine): string {
    const leader = this.cluster.leader()?.manager
    if (!leader) return ''
    const facts = {
      nowMs: this.cluster.clock.wallMs(),
      hasLeader: true,
      reachability: (id: string) => leader.reachability(id),
    }
    const problems = atOnce(findProblems(leader.store, facts)).filter(({ Object: { ID } }) => ID === files?.nodeId)
    return problems.map(({ Summary }) => Summary).join('; ')
  }

  /** Whether a node still runs 0.9.0. */
  get hasOldNode(): boolean {
    return this.cluster.machines.some(({ isOld }) => isOld)
  }

  hasNodeWithout(feature: Feature): boolean {
    return this.cluster.machines.some((machine) => !hasFeature(machine, feature))
  }

  /** An image that no engine has. */
  image(program: Program): string {
    return `${program}:scene${++this.#images}`
  }

  /** A service with a published port, the scenario's settings, and Docker's defaults for the rest. */
  spec(Name: string, program: Program, replicas = this.settings.replicas, task: TaskSpec = {}): ServiceSpec {
    const { order, parallelism, failureAction, hasHealthCheck } = this.settings
    const ContainerSpec = {
      Image: this.image(program),
      ...(hasHealthCheck && { Healthcheck: { Test: ['CMD', 'true'] } }),
      ...task.ContainerSpec,
    }
    return {
      Name,
      Mode: { Replicated: { Replicas: replicas } },
      TaskTemplate: { ...task, ContainerSpec },
      UpdateConfig: { Order: order, Parallelism: parallelism, FailureAction: failureAction },
      RollbackConfig: { Order: order, Parallelism: parallelism },
      EndpointSpec: { Ports: [{ TargetPort: 80 }] },
    }
  }

  async ask(command: Command | Operation): Promise<void> {
    const { cluster } = this
    await cluster.until(() => cluster.leader() !== undefined, TIMEOUT_MS, 'a manager leads')
    const operation: Operation = { scope: { kind: 'other' }, ...command }
    await cluster.settled(this.#options.ask(cluster.leader()!, operation), command.text)
  }

  create(spec: ServiceSpec): Promise<void> {
    const { Name: name = '', TaskTemplate } = spec
    return this.ask({
      text: `create ${name} ${TaskTemplate?.ContainerSpec?.Image}`,
      scope: { kind: 'service', name },
      perform: (context) => createService(context, spec, ''),
    })
  }

  /** Creates the service, and waits until all its replicas have answered for a while. */
  async establish(spec: ServiceSpec): Promise<void> {
    await this.create(spec)
    await this.succeeds(spec.Name ?? '')
  }

  update(name: string, change: Partial<ServiceSpec>, rollback = ''): Promise<void> {
    const spec = { ...this.service(name).spec, ...change }
    return this.ask({
      text: `${rollback ? 'roll back' : 'update'} ${name} ${JSON.stringify(change)}`,
      scope: { kind: 'service', name },
      perform: (context) => {
        const { id, meta } = this.service(name)
        const logins = { registryAuth: '', registryAuthFrom: '' }
        return updateService(context, { ...logins, service: id, version: meta.version, spec, rollback })
      },
    })
  }

  updateTo(name: string, program: Program): Promise<void> {
    const { TaskTemplate } = this.service(name).spec
    const ContainerSpec = { ...TaskTemplate?.ContainerSpec, Image: this.image(program) }
    return this.update(name, { TaskTemplate: { ...TaskTemplate, ContainerSpec } })
  }

  force(name: string): Promise<void> {
    const { TaskTemplate } = this.service(name).spec
    return this.update(name, { TaskTemplate: { ...TaskTemplate, ForceUpdate: (TaskTemplate?.ForceUpdate ?? 0) + 1 } })
  }

  scale(name: string, Replicas: number): Promise<void> {
    return this.update(name, { Mode: { Replicated: { Replicas } } })
  }

  async changeNodes(nodes: readonly Node[], change: Partial<Node['spec']>): Promise<void> {
    for (const node of nodes) await this.ask(nodeUpdate(node, change))
  }

  /** Waits as the last command for the service does. */
  async exit(name: string): Promise<Exit> {
    const { waits } = this.#options
    await this.cluster.until(() => waits.exitOf(name) !== undefined, TIMEOUT_MS, `the wait for ${name} ends`)
    return waits.exitOf(name)!
  }

  /** The last command for the service ends with 0, and then all its replicas answer. */
  async succeeds(name: string): Promise<void> {
    const { code, reason } = await this.exit(name)
    if (code !== 0) throw new ClusterViolation('a good change succeeds', `${name}: ${reason}`)
    await this.expect('a good change succeeds', `all replicas of ${name} answer`, 10_000, () => this.isWhole(name))
    await this.cluster.advance(2_000)
  }

  isWhole(name: string): boolean {
    return this.client.answering(name).length === this.service(name).spec.Mode?.Replicated?.Replicas
  }

  async expect(property: ClusterProperty, what: string, withinMs: number, holds: () => boolean): Promise<void> {
    const { cluster } = this
    const endMs = cluster.clock.nowMs() + withinMs
    while (!holds()) {
      if (cluster.clock.nowMs() >= endMs) throw new ClusterViolation(property, `not within ${withinMs} ms: ${what}`)
      await cluster.advance(100)
    }
  }

  crash(name: string): Promise<void> {
    const perform = async (): Promise<void> => {
      for (const { machine, task } of this.client.answering(name)) machine.engine.crash(task.id, 137)
    }
    return this.ask({ text: `kill the programs of ${name}`, scope: { kind: 'node' }, perform })
  }

  /** Resolves before the workers have found the new leader. */
  async elect(): Promise<void> {
    const { cluster } = this
    const before = cluster.leader()
    if (!before?.manager?.status()?.peers.length) return
    await cluster.settled(before.manager.raft.transferLeadership(), 'the leader hands over')
    await cluster.until(() => cluster.leader() !== undefined, 10_000, 'another manager leads')
  }

  /** Cuts the machine's cable for a while, and waits until the cluster has it back. */
  cutOff(machine: SimMachine, meanwhile: () => Promise<void>): Promise<void> {
    const { cluster } = this
    return this.withFault(machine, 'is cut off', async () => {
      for (const { host } of cluster.machines) if (host !== machine.host) cluster.network.cut(machine.host, host)
      await meanwhile()
      cluster.network.healAll()
    })
  }

  /** Runs `fault`, which must repair what it breaks, and gives the cluster time to recover. */
  async withFault({ host }: SimMachine, what: string, fault: () => Promise<void>): Promise<void> {
    this.#options.setCalm(false)
    this.cluster.trace(host, what)
    await fault()
    await this.cluster.advance(20_000)
    this.#options.setCalm(true)
  }

  /** Undoes all that scenarios do. */
  async clear(): Promise<void> {
    const { cluster } = this
    if (cluster.registry.isDown) await this.ask(registryChange(cluster, false))
    if (this.#options.pipelines) await this.ask(this.pipelines.removal())
    for (const { id, spec } of this.view.list('service'))
      await this.ask({ text: `remove ${spec.Name}`, perform: (context) => removeService(context, id) })
    for (const { id, spec } of this.view.list('network').filter(({ spec }) => !spec.Ingress))
      await this.ask({ text: `remove network ${spec.Name}`, perform: (context) => removeNetwork(context, id) })
    const changed = this.view.list('node').filter(({ spec }) => spec.Availability !== 'active' || spec.Labels?.zone)
    await this.changeNodes(changed, { Availability: 'active', Labels: {} })
    await cluster.until(() => this.view.list('task').length === 0, TIMEOUT_MS, 'the tasks of the scenario are gone')
  }
}
