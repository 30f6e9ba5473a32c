// A simulated machine. Its disks, its engine and its files outlive the swarmd that runs on it, which may be stopped or killed, or lose
// power together with the machine.

import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import type { BackupState } from '../../../src/api/kinds/backup-archive.ts'
import type { ManagerAddress } from '../../../src/api/networks/manager-address.ts'
import { errorCode, errorMessage } from '../../../src/lib/errors.ts'
import type { Log } from '../../../src/lib/log.ts'
import type { Connection, DialOptions } from '../../../src/lib/net/connection.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import type { Manager } from '../../../src/manager/manager.ts'
import { OWN_FEATURE_LEVEL } from '../../../src/manager/store/own-level.ts'
import type { RaftConfig } from '../../../src/raft/raft-node-types.ts'
import { ENDED_BY_ENGINE } from '../../../src/worker/docker/engine-exits.ts'
import { MemorySealedFiles } from '../../worker/memory-sealed-files.ts'
import { SimulatedBackups } from '../machine/simulated-backups.ts'
import { SimulatedDataPlane } from '../machine/simulated-data-plane.ts'
import { SimulatedEngine } from '../machine/simulated-engine.ts'
import { SimulatedPlainContainers } from '../machine/simulated-plain-containers.ts'
import type { SimulatedRepository } from '../machine/simulated-repository.ts'
import { SimulatedSockets, type SocketsOptions } from '../machine/simulated-sockets.ts'
import { SimulatedVolumes } from '../machine/simulated-volumes.ts'
import { SimulatedWitness } from '../machine/simulated-witness.ts'
import { type DiskFaults, SimulatedDisk } from '../world/disk.ts'
import type { SimulatedNetwork } from '../world/network.ts'
import { StallingClock } from '../world/stalling-clock.ts'
import { Daemon, type NodeFiles } from './cluster-daemon.ts'
import { behaviourOf, type Registry } from './cluster-programs.ts'
import type { SessionWatch } from './cluster-sessions.ts'

export interface MachineOptions extends Pick<SocketsOptions, 'mark' | 'fail'> {
  readonly host: string
  /** Any other machine that is taken for a clone fails the run. */
  readonly isClone: boolean
  readonly isPublic: boolean
  readonly clock: Clock
  readonly random: SeededRandom
  readonly network: SimulatedNetwork
  readonly sessions: SessionWatch
  readonly registry: Registry
  readonly repository: SimulatedRepository
  readonly raftConfig: Partial<RaftConfig>
  readonly log: (isAlive: () => boolean) => Log
  readonly onManager: (machine: SimMachine, manager: Manager) => void
  /** called when a running container gets its stop signal */
  readonly onStopSignal: (machine: SimMachine, taskId: string) => void
  /** called when swarmd has ended with an unexpected error */
  readonly onFailure: (machine: SimMachine, error: unknown) => void
}

interface Running {
  readonly daemon: Daemon
  readonly abort: AbortController
  readonly ended: Promise<void>
  alive: boolean
}

export class SimMachine {
  readonly host: string
  readonly engine: SimulatedEngine
  readonly dataPlane: SimulatedDataPlane
  readonly volumes: SimulatedVolumes
  readonly sockets: SimulatedSockets
  readonly plainContainers = new SimulatedPlainContainers()
  readonly raftDisk: SimulatedDisk
  readonly workerDisk: SimulatedDisk
  readonly #options: MachineOptions
  readonly #clock: StallingClock
  readonly #backups: SimulatedBackups
  readonly #witness: SimulatedWitness
  files: NodeFiles | undefined
  sealed = new MemorySealedFiles()
  /** of the installed swarmd, which runs this build's code at any level */
  featureLevel = OWN_FEATURE_LEVEL
  #startMs = 0
  #managers: readonly ManagerAddress[] = []
  #running: Running | undefined
  #isShortOfDisk = false
  #renumbered = 0
  /** a swarmd writes the first state of a new cluster, and does not run yet */
  #isPreparing = false
  /** the machine has power, although a fault may be active */
  on = true
  busy = false
  /** stays off after the faults */
  isLost = false
  /** its swarmd has learnt that it is a clone */
  isRefusedClone = false
  /** called before the machine loses its volumes */
  onErase: () => void = () => {}

  constructor(options: MachineOptions) {
    const { host, random, registry } = options
    const clock = new StallingClock(options.clock)
    this.host = host
    this.#clock = clock
    this.#options = { ...options, clock }
    this.raftDisk = new SimulatedDisk({ clock, random: random.fork() })
    this.workerDisk = new SimulatedDisk({ clock, random: random.fork() })
    const programs = random.fork()
    this.engine = new SimulatedEngine({
      clock,
      description: {
        Hostname: host,
        Platform: { OS: 'linux', Architecture: 'x86_64' },
        Resources: { NanoCPUs: 4e9, MemoryBytes: 8e9 },
        Engine: { EngineVersion: '28.0.0', Labels: {}, Plugins: [] },
      },
      behaviour: (task) => behaviourOf(task.spec, programs, { host, registry, images: this.engine.images }),
    })
    this.engine.onStopSignal = (taskId) => options.onStopSignal(this, taskId)
    this.dataPlane = new SimulatedDataPlane({ clock })
    this.dataPlane.say({ encryptionKeys: ['1:51833:key'] })
    this.#witness = new SimulatedWitness(this.engine, { dial: (dial) => this.#dialAsNode(dial) }, clock)
    const connections = random.fork()
    this.dataPlane.busyMs = () => (connections.float() < 0.4 ? connections.float() * 3_000 : 0)
    const transfers = random.fork()
    this.volumes = new SimulatedVolumes(this.engine, clock, transfers)
    this.#backups = new SimulatedBackups({ ...options, volumes: this.volumes, clock, random: transfers })
    this.sockets = new SimulatedSockets({ ...options, clock, random: transfers })
  }

  get ip(): string {
    return this.#renumbered === 0 ? this.host : `${this.host}+${this.#renumbered}`
  }

  get dataPathAddress(): string {
    const number = [...this.host].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 0xffff, 0)
    return this.#options.isPublic ? `2001:db8::${number.toString(16)}:${this.#renumbered}` : this.ip
  }

  get address(): string {
    return `${this.ip}:2377`
  }

  get attachments(): Daemon['attachments'] | undefined {
    return this.up ? this.#running?.daemon.attachments : undefined
  }

  /** The manager that has accepted the worker's session, or the follower that relays it. */
  get connectedTo(): ManagerAddress | undefined {
    return this.up ? this.#running?.daemon.connectedTo : undefined
  }

  get up(): boolean {
    return this.#running?.alive === true
  }

  /** time since its swarmd has started */
  get runsMs(): number {
    return this.#clock.nowMs() - this.#startMs
  }

  setClock(aheadMs: number): void {
    this.#clock.aheadMs = aheadMs
  }

  get isStalled(): boolean {
    return this.#clock.isStalled
  }

  /** Whether it has not been upgraded yet. */
  get isOld(): boolean {
    return this.featureLevel < OWN_FEATURE_LEVEL
  }

  /** Whether it is older than 0.9.0, so that the cluster must refuse it. */
  get isTooOld(): boolean {
    return this.featureLevel < OLDEST_LEVEL
  }

  /** Whether this swarmd knows that a manager is or was at the address. */
  knows(address: string): boolean {
    return this.#running?.daemon.managers.some((manager) => manager.address === address) === true
  }

  get manager(): Manager | undefined {
    return this.up ? this.#running?.daemon.manager : undefined
  }

  set isShortOfDisk(isShort: boolean) {
    this.#isShortOfDisk = isShort
    this.volumes.isDiskFull = isShort
    this.#running?.daemon.diskChanged()
  }

  setDiskFaults(faults: DiskFaults): void {
    this.raftDisk.faults = faults
    this.workerDisk.faults = faults
  }

  /** Starts a new or restored cluster with this machine as its only manager. */
  async bootstrap(state: BackupState, files: NodeFiles): Promise<void> {
    this.files = files
    this.#managers = [{ nodeId: files.nodeId, address: this.address }]
    await this.#prepare((daemon) => daemon.bootstrap(state))
  }

  /** Continues as the only manager, as a new consensus member, from the state on this machine's disk. */
  async beginAnew(raftId: string): Promise<void> {
    const { files } = this
    if (!files) throw new Error(`${this.host} is not in a cluster`)
    this.#isPreparing = true
    await this.stop()
    files.raftId = raftId
    files.joined = true
    this.#managers = [{ nodeId: files.nodeId, address: this.address }]
    await this.#prepare((daemon) => daemon.beginAnew())
  }

  /** Replaces this machine, which stays off, by a new one. */
  replace(): void {
    this.loseState()
    this.onErase()
    this.volumes.erase()
    this.engine.images.clear()
    this.featureLevel = OWN_FEATURE_LEVEL
  }

  /** The machine is in no cluster any more, and keeps nothing but its volumes and copies. No swarmd may run. */
  loseState(): void {
    this.files = undefined
    this.raftDisk.erase()
    this.workerDisk.erase()
    this.sealed = new MemorySealedFiles()
    for (const { taskId } of this.engine.containers()) this.engine.destroy(taskId)
  }

  /** `swarm rejoin`. A machine that is off tries the manager after its next start. */
  rejoin(manager: ManagerAddress): void {
    this.#managers = [manager]
    this.#running?.daemon.tryManager(manager.address)
  }

  /** `swarm leave` on a worker, after its checks. */
  async leave(): Promise<void> {
    const { files } = this
    const daemon = this.#running?.daemon
    if (!daemon) return
    daemon.announceLeave()
    await this.stop()
    if (this.files !== files || this.#running) return
    this.#isPreparing = true
    await daemon.removeContainers(new AbortController().signal)
    this.#isPreparing = false
    this.files = undefined
  }

  /** Call this when the store has the node's record, so that it has a certificate. */
  join(files: NodeFiles, managers: readonly ManagerAddress[]): void {
    this.files = files
    this.#managers = managers
    this.raftDisk.erase()
    this.workerDisk.erase()
    this.start()
  }

  /** Becomes a clone of the other machine, without its containers and volumes. */
  copyFrom(other: SimMachine): void {
    this.files = other.files && { ...other.files }
    this.#managers = other.#running?.daemon.managers ?? []
    this.raftDisk.copyFrom(other.raftDisk)
    this.workerDisk.copyFrom(other.workerDisk)
  }

  start(): void {
    if (this.#running || this.#isPreparing || !this.files || !this.on) return
    this.#run(this.#make())
  }

  /** SIGKILL */
  kill(): void {
    if (!this.#running) return
    this.#options.network.killProcess(this.host)
    this.raftDisk.killProcess()
    this.workerDisk.killProcess()
    this.#bury()
  }

  /** Sends SIGTERM and resolves when swarmd has ended. */
  async terminate(): Promise<void> {
    const running = this.#running
    await running?.daemon.depart()
    if (this.#running === running) await this.stop()
  }

  /** Stops the node without a departure, as a command does. */
  async stop(): Promise<void> {
    const running = this.#running
    if (!running) return
    running.abort.abort()
    await running.ended
    if (this.#running !== running) return // it was killed in the meantime
    running.alive = false
    this.#running = undefined
    this.#options.network.killProcess(this.host)
  }

  /** The machine gets a new address. As in production, swarmd replaces its node without a departure. */
  async renumber(): Promise<void> {
    this.busy = true
    await this.stop()
    this.#renumbered++
    this.busy = false
    this.start()
  }

  /** `poweroff`: swarmd ends, then the engine ends its containers, then swarmd-net ends. */
  async shutDown(): Promise<void> {
    await this.terminate()
    for (const { taskId } of this.engine.containers()) this.engine.crash(taskId, 0, ENDED_BY_ENGINE)
    this.engine.goDown()
    await this.#witness.close()
    this.powerOff()
  }

  /** The machine stands still until `resume`: its timers and messages wait. */
  stall(): void {
    this.#clock.stall()
    this.#options.network.stall(this.host)
  }

  /** As in Node.js, the timers that are due fire before the messages are read. */
  resume(): void {
    this.#clock.resume()
    this.#options.network.resume(this.host)
  }

  powerOff(): void {
    this.on = false
    this.#options.network.powerOff(this.host)
    this.raftDisk.losePower()
    this.workerDisk.losePower()
    this.#bury()
    void this.#witness.dismiss()
    this.engine.goDown()
    this.resume()
  }

  powerOn(): void {
    if (this.isLost) return
    this.on = true
    this.#options.network.powerOn(this.host)
    this.engine.goUp()
    this.start()
  }

  async #prepare(write: (daemon: Daemon) => Promise<void>): Promise<void> {
    this.#isPreparing = true
    const daemon = this.#make()
    await write(daemon)
    this.#isPreparing = false
    this.#run(daemon)
  }

  #dialAsNode(dial: DialOptions): Promise<Connection> {
    return this.#options.network.dialer(this.host, this.files && { ...this.files }).dial(dial)
  }

  #make(): Daemon {
    const { host, clock, random, network, raftConfig, onManager } = this.#options
    return new Daemon({
      host,
      ip: this.ip,
      dataPathAddress: this.dataPathAddress,
      plainContainers: this.plainContainers,
      files: this.files!,
      featureLevel: this.featureLevel,
      network,
      sessions: this.#options.sessions,
      engine: this.engine,
      dataPlane: this.dataPlane,
      witness: this.#witness,
      volumes: this.volumes,
      backups: this.#backups,
      peerSockets: this.sockets.of(this.ip, { ...this.files! }),
      raftDisk: this.raftDisk,
      workerDisk: this.workerDisk,
      sealedFiles: this.sealed,
      managers: this.#managers,
      saveManagers: (managers) => {
        this.#managers = managers
      },
      raftConfig,
      clock,
      random: random.fork(),
      log: this.#options.log(() => this.up),
      onManager: ({ manager }) => onManager(this, manager),
      isShortOfDisk: () => this.#isShortOfDisk,
    })
  }

  #run(daemon: Daemon): void {
    const abort = new AbortController()
    this.isRefusedClone = false
    this.#startMs = this.#clock.nowMs()
    const run = async (): Promise<void> => {
      try {
        await daemon.run({ signal: abort.signal })
      } catch (error) {
        if (running.alive) await this.#ended(daemon, running, error)
      }
    }
    const running: Running = { daemon, abort, ended: Promise.resolve().then(run), alive: true }
    this.#running = running
  }

  /** As in production: a removed node deletes its containers and leaves the cluster. */
  async #ended(daemon: Daemon, running: Running, error: unknown): Promise<void> {
    if (errorCode(error) === 'NODE_CLONED' && this.#options.isClone) {
      this.isRefusedClone = true
      await Promise.all([daemon.removeContainers(running.abort.signal), daemon.reportClone(running.abort.signal)])
      return
    }
    if (errorCode(error) !== 'NODE_REMOVED') {
      this.#options.log(() => true).error({ code: errorCode(error), error: errorMessage(error) }, 'swarmd failed')
      this.#options.onFailure(this, error)
      return
    }
    this.#options.log(() => true).info({}, 'the node was removed: its containers go')
    await daemon.removeContainers(running.abort.signal)
    if (!running.alive) return
    running.alive = false
    this.#running = undefined
    this.files = undefined
    this.#options.network.killProcess(this.host)
  }

  /** The code of the killed process continues to run in this one, so it must not reach anybody. */
  #bury(): void {
    const running = this.#running
    this.#running = undefined
    if (!running) return
    this.sealed = this.sealed.detach()
    running.alive = false
    running.abort.abort()
  }
}
