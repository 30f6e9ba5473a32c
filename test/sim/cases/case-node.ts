// A node of a case: the production agent on a simulated engine, data plane and volumes.

import { EMPTY_FOLDER } from '../../../src/api/mounts/bind-sources.ts'
import type { Log } from '../../../src/lib/log.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { Agent } from '../../../src/worker/agent.ts'
import { MemoryWorkerStorage } from '../../worker/memory-worker-storage.ts'
import { SimulatedEngine } from '../machine/simulated-engine.ts'
import { SimulatedExecutor } from '../machine/simulated-executor.ts'
import { SimulatedSockets } from '../machine/simulated-sockets.ts'
import { SimulatedVolumes } from '../machine/simulated-volumes.ts'
import type { SimulatedNetwork } from '../world/network.ts'
import { CaseKernel, type CaseKernelOptions } from './case-kernel.ts'
import { NODE_SIZE } from './service-spec.ts'

export const LEADER = { host: 'leader', address: 'leader:2377' } as const

export interface CaseNodeOptions {
  readonly name: string
  readonly clock: Clock
  readonly network: SimulatedNetwork
  readonly random: SeededRandom
  readonly reach: CaseKernelOptions['reach']
  readonly log: Log
  readonly fail: (error: unknown) => void
}

export class CaseNode {
  readonly name: string
  readonly engine: SimulatedEngine
  readonly volumes: SimulatedVolumes
  readonly kernel: CaseKernel
  /** by path: the database in that folder, '' if it is empty, undefined if it is missing. Any other folder has a few files of this node's own. */
  readonly databases = new Map<string, string | undefined>()
  /** by path: how many writes the database in that folder has */
  readonly writes = new Map<string, number>()
  readonly #options: CaseNodeOptions
  readonly #storage = new MemoryWorkerStorage()
  #isOn = false
  #swarmd: AbortController | undefined

  constructor(options: CaseNodeOptions) {
    const { name, clock, random } = options
    this.name = name
    this.#options = options
    const description = { Hostname: name, Platform: { OS: 'linux', Architecture: 'x86_64' }, Resources: NODE_SIZE }
    this.engine = new SimulatedEngine({ clock, description })
    this.volumes = new SimulatedVolumes(this.engine, clock, random.fork())
    this.kernel = new CaseKernel({ clock, random: random.fork(), engine: this.engine, reach: options.reach })
  }

  get isOn(): boolean {
    return this.#isOn
  }

  get hasSwarmd(): boolean {
    return this.#swarmd !== undefined
  }

  powerOn(): void {
    this.#isOn = true
    this.#options.network.powerOn(this.name)
    this.engine.goUp()
    this.kernel.startProbes()
    this.startSwarmd()
  }

  powerOff(): void {
    this.#isOn = false
    this.#options.network.powerOff(this.name)
    this.killSwarmd()
    this.kernel.stopProbes()
    this.engine.goDown()
  }

  killSwarmd(): void {
    this.#options.network.killProcess(this.name)
    this.#swarmd?.abort()
    this.#swarmd = undefined
  }

  startSwarmd(): void {
    if (this.hasSwarmd || !this.isOn) return
    const { name, clock, network, random, log, fail } = this.#options
    const identity = { nodeId: name, clusterId: 'c', role: 'worker' } as const
    const sockets = new SimulatedSockets({ host: name, network, clock, random, mark: () => {}, fail })
    const agent = new Agent({
      nodeId: name,
      dialer: network.dialer(name, identity),
      executor: new SimulatedExecutor({ engine: this.engine, clock }),
      dataPlane: this.kernel,
      volumes: this.volumes,
      peerSockets: sockets.of(name, identity),
      lookAtSources: async (paths) =>
        Object.fromEntries(paths.map((path) => [path, this.#lacks(path) ? 'missing' : 'local'])),
      digestSources: async (paths) =>
        Object.fromEntries(paths.flatMap((path) => (this.#lacks(path) ? [] : [[path, this.#digestOf(path)]]))),
      largeFolders: () => Object.fromEntries([...this.databases].flatMap(([path, id]) => (id ? [[path, name]] : []))),
      digestFolder: async (path) =>
        this.databases.get(path) ? `${this.databases.get(path)}/${this.writes.get(path)}` : undefined,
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
    this.#swarmd = new AbortController()
    agent.run({ signal: this.#swarmd.signal }).catch(fail)
  }

  #lacks(path: string): boolean {
    return this.databases.has(path) && this.databases.get(path) === undefined
  }

  /** A database is too large for a digest. */
  #digestOf(path: string): string {
    return this.databases.has(path) ? (this.databases.get(path) ? '' : EMPTY_FOLDER) : this.name
  }
}
