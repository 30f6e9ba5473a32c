// A node of a case: the production agent on a simulated engine, data plane and volumes.

import type { Task } from '../../../src/api/objects.ts'
import type { Log } from '../../../src/lib/log.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import type { DesiredChange } from '../../../src/overlay/records/desired-state.ts'
import { Agent } from '../../../src/worker/agent.ts'
import { MemoryWorkerStorage } from '../../worker/memory-worker-storage.ts'
import { SimulatedDataPlane } from '../machine/simulated-data-plane.ts'
import { type Behaviour, SimulatedEngine } from '../machine/simulated-engine.ts'
import { SimulatedExecutor } from '../machine/simulated-executor.ts'
import { SimulatedSockets } from '../machine/simulated-sockets.ts'
import { SimulatedVolumes } from '../machine/simulated-volumes.ts'
import type { SimulatedNetwork } from '../world/network.ts'
import { programOf } from './service-spec.ts'

export const LEADER = { host: 'leader', address: 'leader:2377' } as const

export interface CaseNodeOptions {
  readonly name: string
  readonly clock: Clock
  readonly network: SimulatedNetwork
  readonly random: SeededRandom
  readonly log: Log
  readonly fail: (error: unknown) => void
}

class Kernel extends SimulatedDataPlane {
  onChange: () => void = () => {}

  override async apply(change: DesiredChange): Promise<void> {
    await super.apply(change)
    this.onChange()
  }
}

export class CaseNode {
  readonly name: string
  readonly engine: SimulatedEngine
  readonly volumes: SimulatedVolumes
  readonly kernel: Kernel
  readonly #options: CaseNodeOptions
  readonly #storage = new MemoryWorkerStorage()
  #power: AbortController | undefined

  constructor(options: CaseNodeOptions) {
    const { name, clock, random } = options
    this.name = name
    this.#options = options
    const description = { Hostname: name, Platform: { OS: 'linux', Architecture: 'x86_64' } }
    this.engine = new SimulatedEngine({ clock, description, behaviour: behaviourOf })
    this.volumes = new SimulatedVolumes(this.engine, clock, random.fork())
    this.kernel = new Kernel({ clock })
  }

  get isOn(): boolean {
    return this.#power !== undefined
  }

  /**
   * Whether this node's kernel sends new connections to the task.
   * @param reached the nodes that answer its probes
   */
  sendsTo(taskId: string, reached: readonly CaseNode[]): boolean {
    return this.kernel.sendsTo(
      taskId,
      'ingress',
      ({ nodeId }) => reached.some(({ name }) => name === nodeId),
      () => reached.map((node) => ({ nodeId: node.name, taskIds: node.#deadTaskIds() })),
    )
  }

  #deadTaskIds(): readonly string[] {
    return this.engine.containers().flatMap(({ state, taskId }) => (state === 'exited' ? taskId : []))
  }

  powerOn(): void {
    const { name, clock, network, random, log, fail } = this.#options
    const identity = { nodeId: name, clusterId: 'c', role: 'worker' } as const
    const sockets = new SimulatedSockets({ host: name, network, clock, random, mark: () => {}, fail })
    network.powerOn(name)
    this.engine.goUp()
    const agent = new Agent({
      nodeId: name,
      dialer: network.dialer(name, identity),
      executor: new SimulatedExecutor({ engine: this.engine, clock }),
      dataPlane: this.kernel,
      volumes: this.volumes,
      peerSockets: sockets.of(name, identity),
      lookAtSources: async (paths) => Object.fromEntries(paths.map((path) => [path, 'local'])),
      digestSources: async (paths) => Object.fromEntries(paths.map((path) => [path, name])),
      storage: this.#storage,
      clock,
      random: random.fork(),
      log,
      managers: [{ nodeId: '', address: LEADER.address }],
      address: name,
      dataPathAddress: name,
      featureLevel: OWN_FEATURE_LEVEL,
      describe: (description) => description,
      onClusterChange: () => {},
    })
    this.#power = new AbortController()
    agent.run({ signal: this.#power.signal }).catch(fail)
  }

  powerOff(): void {
    this.#options.network.powerOff(this.name)
    this.#power?.abort()
    this.#power = undefined
    this.engine.goDown()
  }
}

function behaviourOf({ spec }: Task): Behaviour {
  const passesAfter = (afterMs: number): Behaviour =>
    spec.ContainerSpec?.Healthcheck ? { health: [{ afterMs, verdict: 'healthy' }] } : {}
  switch (programOf(spec.ContainerSpec?.Image)) {
    case 'good':
      return passesAfter(300)
    case 'slow':
      return { pullMs: 1_500, listensAfterMs: 4_000, stop: { afterMs: 3_000, code: 0 }, ...passesAfter(4_300) }
    case 'broken':
      return { ports: [], exit: { afterMs: 700, code: 1 }, ...passesAfter(1_000) }
    case 'peers':
      // The watch knows the containers of all nodes, so it lets the check pass.
      return { health: [] }
  }
}
