// A node of a case: the production agent on a simulated engine, data plane, volumes and folders.

import { bindSources } from '../../../src/api/mounts/bind-sources.ts'
import type { Log } from '../../../src/lib/log.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import { Agent } from '../../../src/worker/agent.ts'
import { MemorySealedFiles } from '../../worker/memory-sealed-files.ts'
import { MemoryWorkerStorage } from '../../worker/memory-worker-storage.ts'
import { SimulatedBackups } from '../machine/simulated-backups.ts'
import { SimulatedEngine } from '../machine/simulated-engine.ts'
import { SimulatedExecutor } from '../machine/simulated-executor.ts'
import { type FileSystem, SimulatedFolders } from '../machine/simulated-folders.ts'
import type { SimulatedRepository } from '../machine/simulated-repository.ts'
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
  readonly fileServer: FileSystem
  readonly repository: SimulatedRepository
  readonly log: Log
  readonly fail: (error: unknown) => void
}

export class CaseNode {
  readonly name: string
  readonly engine: SimulatedEngine
  readonly volumes: SimulatedVolumes
  readonly kernel: CaseKernel
  readonly folders: SimulatedFolders
  readonly #options: CaseNodeOptions
  readonly #storage = new MemoryWorkerStorage()
  readonly #sealedFiles = new MemorySealedFiles()
  readonly #backups: SimulatedBackups
  #isOn = false
  #swarmd: AbortController | undefined

  constructor(options: CaseNodeOptions) {
    const { name, clock, random, fileServer, repository } = options
    this.name = name
    this.#options = options
    const description = { Hostname: name, Platform: { OS: 'linux', Architecture: 'x86_64' }, Resources: NODE_SIZE }
    this.engine = new SimulatedEngine({ clock, description })
    this.folders = new SimulatedFolders(name, clock, fileServer)
    this.engine.mountError = (task) => {
      const missing = bindSources(task).find(({ path, isCreated }) => !isCreated && !this.folders.at(path))
      return missing ? `bind source path does not exist: ${missing.path}` : ''
    }
    const transfers = random.fork()
    this.volumes = new SimulatedVolumes(this.engine, clock, transfers, this.folders)
    this.#backups = new SimulatedBackups({ host: name, repository, volumes: this.volumes, clock, random: transfers })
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
      backups: this.#backups,
      ...this.folders.readers(),
      disks: this.folders.disks(),
      sealedFiles: this.#sealedFiles,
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
    this.folders.onChange = () => this.hasSwarmd && agent.refreshDescription()
    this.#swarmd = new AbortController()
    agent.run({ signal: this.#swarmd.signal }).catch(fail)
  }
}
