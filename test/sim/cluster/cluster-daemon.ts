// One run of a simulated swarmd: always a worker, and a manager while its certificate says so. It follows src/daemon/cluster-node.ts,
// with simplified certificates.

import type { BackupState } from '../../../src/api/kinds/backup-archive.ts'
import type { ManagerAddress } from '../../../src/api/networks/manager-address.ts'
import { ContainerAttachments } from '../../../src/daemon/container-attachments.ts'
import { Scope } from '../../../src/lib/async/scope.ts'
import { CodedError, errorCode } from '../../../src/lib/errors.ts'
import type { Log } from '../../../src/lib/log.ts'
import type { Connection, Dialer, DialOptions } from '../../../src/lib/net/connection.ts'
import type { PeerSockets } from '../../../src/lib/net/peer-sockets.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { type Clock, sleep } from '../../../src/lib/time/clock.ts'
import type { ManagerDisk } from '../../../src/manager/disk-guard.ts'
import type { RaftConfig } from '../../../src/raft/raft-node-types.ts'
import { Agent, type ClusterMessage } from '../../../src/worker/agent.ts'
import type { NodeBackups } from '../../../src/worker/backups/node-backups.ts'
import type { WitnessHost } from '../../../src/worker/shutdown/planned-stop.ts'
import type { SealedFiles } from '../../../src/worker/storage/sealed-store.ts'
import type { SimulatedDataPlane } from '../machine/simulated-data-plane.ts'
import type { SimulatedEngine } from '../machine/simulated-engine.ts'
import { SimulatedExecutor } from '../machine/simulated-executor.ts'
import type { SimulatedPlainContainers } from '../machine/simulated-plain-containers.ts'
import type { SimulatedVolumes } from '../machine/simulated-volumes.ts'
import type { SimulatedDisk } from '../world/disk.ts'
import type { SimulatedNetwork } from '../world/network.ts'
import { type Certificate, type CertifiedPeer, isWanted, tlsInfoOf, verifies } from './cluster-certificate.ts'
import { askCertificate, ManagerPart } from './cluster-manager.ts'
import { COMMON_PATH, PICKY_HOST, PICKY_PATH } from './cluster-programs.ts'
import type { SessionWatch } from './cluster-sessions.ts'
import { SimulatedWorkerStorage } from './cluster-storage.ts'

/** The content of a node's files, which outlives the process. */
export interface NodeFiles {
  readonly nodeId: string
  readonly clusterId: string
  role: 'manager' | 'worker'
  certificate: Certificate
  raftId: string
  joined: boolean
}

export interface DaemonOptions {
  readonly host: string
  readonly ip: string
  readonly dataPathAddress: string
  readonly plainContainers: SimulatedPlainContainers
  readonly files: NodeFiles
  readonly featureLevel: number
  readonly network: SimulatedNetwork
  readonly sessions: SessionWatch
  readonly engine: SimulatedEngine
  readonly dataPlane: SimulatedDataPlane
  readonly witness: WitnessHost
  readonly volumes: SimulatedVolumes
  readonly backups: NodeBackups
  readonly peerSockets: PeerSockets
  readonly raftDisk: SimulatedDisk
  readonly workerDisk: SimulatedDisk
  readonly sealedFiles: SealedFiles
  /** the managers to contact first */
  readonly managers: readonly ManagerAddress[]
  /** writes the membership file, which outlives the worker's storage */
  readonly saveManagers: (managers: readonly ManagerAddress[]) => void
  readonly raftConfig: Partial<RaftConfig>
  readonly clock: Clock
  readonly random: SeededRandom
  readonly log: Log
  readonly onManager: (part: ManagerPart) => void
  /** the machine's disk is nearly full: see `diskChanged` */
  readonly isShortOfDisk: () => boolean
}

const LOW: ManagerDisk = { kind: 'low', path: '/data', freeBytes: 1, wantedBytes: 100, isStalled: false }

const MANAGER_RETRY_MS = 1_000
const RENEWAL_RETRY_MS = 1_000

export class Daemon {
  readonly attachments: ContainerAttachments
  readonly #options: DaemonOptions
  readonly #agent: Agent
  readonly #dialer: Dialer
  readonly #roleListeners = new Set<() => void>()
  #part: ManagerPart | undefined
  #renew: (() => void) | undefined
  #renewalWanted = false

  constructor(options: DaemonOptions) {
    const { ip, files, engine, dataPlane, workerDisk, clock, random, log, managers } = options
    this.#options = options
    this.#dialer = { dial: (dial) => this.#dial(dial) }
    this.#agent = new Agent({
      nodeId: files.nodeId,
      dialer: this.#dialer,
      executor: new SimulatedExecutor({ engine, clock, taskCopies: options.volumes.taskCopies }),
      dataPlane,
      witness: options.witness,
      volumes: options.volumes,
      backups: options.backups,
      lookAtSources: async (paths) =>
        Object.fromEntries(
          paths.map((path) => [path, path === PICKY_PATH && options.host !== PICKY_HOST ? 'missing' : 'local']),
        ),
      digestSources: async (paths) =>
        Object.fromEntries(paths.map((path) => [path, path === COMMON_PATH ? 'common' : options.host])),
      peerSockets: options.peerSockets,
      storage: new SimulatedWorkerStorage(workerDisk.attach()),
      sealedFiles: options.sealedFiles,
      clock,
      random,
      log,
      managers,
      address: ip,
      dataPathAddress: options.dataPathAddress,
      featureLevel: options.featureLevel,
      describe: (description) => ({
        ...description,
        TLSInfo: tlsInfoOf(files.certificate),
        ...(options.isShortOfDisk() && {
          DiskPressure: [{ Path: '/data', FreeBytes: 1, SizeBytes: 100, RefusesWrites: true }],
        }),
      }),
      onClusterChange: (message) => this.#onCluster(message),
      attachmentsInUse: () => this.attachments.inUse(),
      onAssigned: () => this.attachments.resendStates(),
    })
    this.attachments = new ContainerAttachments({ agent: this.#agent, leases: options.plainContainers, log })
  }

  get manager(): ManagerPart['manager'] | undefined {
    return this.#part?.manager
  }

  get connectedTo(): ManagerAddress | undefined {
    return this.#agent.connectedTo
  }

  get managers(): readonly ManagerAddress[] {
    const first = this.#agent.connectedTo
    const known = this.#agent.managers
    return first ? [first, ...known.filter(({ address }) => address !== first.address)] : known
  }

  async bootstrap(state: BackupState): Promise<void> {
    this.#part = this.#createPart()
    await this.#part.bootstrap(state)
  }

  /** Like `swarm init --force-new-cluster`; call it before `run`. */
  async beginAnew(): Promise<void> {
    this.#part = this.#createPart()
    await this.#part.beginAnew()
  }

  /**
   * Runs until `signal` aborts.
   * @throws {CodedError} NODE_REMOVED, NODE_CLONED
   */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const scope = new Scope(signal)
    const startManager = (): void => scope.spawn('manager', (running) => this.#manage(running))
    const mayBeClone = this.#options.files.role === 'manager' && !this.#part
    scope.spawn('agent', (running) => this.#agent.run({ signal: running, ...(mayBeClone && { startManager }) }))
    scope.spawn('attachments', (running) => this.attachments.run(running))
    scope.spawn('certificate', (running) => this.#renewals(running))
    if (!mayBeClone) startManager()
    try {
      await scope.wait()
    } finally {
      await scope.close()
    }
  }

  /** As in production: the manager becomes reluctant to lead, and the node reports the pressure. */
  diskChanged(): void {
    this.#part?.manager.setDisk(this.#options.isShortOfDisk() ? LOW : { kind: 'room' })
    this.#agent.refreshDescription()
  }

  /** Like `swarm rejoin`, for one attempt. */
  tryManager(address: string): void {
    if (!this.#agent.connectedTo) this.#agent.tryManager(address)
  }

  reportClone(signal: AbortSignal): Promise<void> {
    return this.#agent.reportClone(signal)
  }

  announceLeave(): void {
    this.#agent.announceLeave()
  }

  depart(): Promise<void> {
    return this.#agent.depart()
  }

  async removeContainers(signal: AbortSignal): Promise<void> {
    await this.#agent.removeContainers({ signal })
  }

  async #manage(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if (this.#options.files.role === 'manager') await this.#runPart(signal)
      else {
        this.#options.raftDisk.erase()
        await this.#roleChanged(signal)
      }
    }
  }

  async #runPart(signal: AbortSignal): Promise<void> {
    const { files, raftDisk, clock, log } = this.#options
    const part = this.#part ?? this.#createPart()
    this.#part = part
    this.#options.onManager(part)
    this.diskChanged()
    const scope = new Scope(signal)
    try {
      scope.spawn('manager part', (running) => part.run({ signal: running }))
      scope.spawn('join', async (running) => {
        if (files.joined) return
        await part.join(running)
        if (!running.aborted) files.joined = true
      })
      scope.spawn('demotion', async (running) => {
        await this.#roleChanged(running)
        if (!running.aborted) throw new CodedError('DEMOTED', 'this node is a worker now')
      })
      await scope.wait()
    } catch (error) {
      const code = errorCode(error)
      if (code !== 'DEMOTED' && code !== 'MEMBER_REMOVED') throw error
      log.info({ code }, 'this node is no longer a manager')
    } finally {
      this.#part = undefined
      await scope.close()
    }
    if (signal.aborted) return
    files.raftId = ''
    files.joined = false
    raftDisk.erase()
    if (files.role === 'manager') {
      this.#requestRenewal()
      await sleep(clock, MANAGER_RETRY_MS, signal)
    }
  }

  #createPart(): ManagerPart {
    const { ip, files, network, raftDisk, raftConfig, clock, random, log } = this.#options
    if (files.raftId === '') {
      raftDisk.erase()
      files.raftId = `${files.nodeId}-${random.id().slice(0, 8)}`
      files.joined = false
    }
    return new ManagerPart({
      nodeId: files.nodeId,
      clusterId: files.clusterId,
      raftId: files.raftId,
      joined: files.joined,
      featureLevel: this.#options.featureLevel,
      address: `${ip}:2377`,
      identity: this.#identity(),
      network,
      sessions: this.#options.sessions,
      dialer: this.#dialer,
      disk: raftDisk,
      managers: () => this.managers.filter(({ nodeId }) => nodeId !== files.nodeId),
      sessionLeaderId: () => this.#agent.leader?.nodeId,
      raftConfig,
      clock,
      random,
      log,
    })
  }

  /** The current content of the node's files. */
  #identity(): CertifiedPeer {
    const { files } = this.#options
    const { nodeId, clusterId } = files
    return {
      nodeId,
      clusterId,
      get role() {
        return files.role
      },
      get certificate() {
        return files.certificate
      },
    }
  }

  async #dial(dial: DialOptions): Promise<Connection> {
    const { host, network, files, sessions, featureLevel } = this.#options
    const connection = await network.dialer(host, { ...this.#identity() }).dial(dial)
    const { certificate, role, clusterId } = connection.peer as CertifiedPeer
    const isManager = role === 'manager' && clusterId === files.clusterId
    if (dial.path === '/session' || dial.path === '/standby') sessions.onWorker(connection, this.#agent, featureLevel)
    if (isManager && verifies(files.certificate, certificate)) return connection
    connection.destroy()
    throw new CodedError(
      'CONNECTION_UNTRUSTED',
      `${dial.address} ${isManager ? 'has a certificate from an unknown root' : 'is not a manager'}`,
    )
  }

  /** Resolves when a renewed certificate has another role, or when `signal` aborts. */
  #roleChanged(signal: AbortSignal): Promise<void> {
    const { files } = this.#options
    const before = files.role
    return new Promise((resolve) => {
      const look = () => {
        if (files.role !== before) done()
      }
      const done = (): void => {
        this.#roleListeners.delete(look)
        resolve()
      }
      this.#roleListeners.add(look)
      if (signal.aborted) done()
      else signal.addEventListener('abort', done, { once: true })
    })
  }

  #onCluster(message: ClusterMessage): void {
    const { role, certificate } = this.#options.files
    if (message.managers.length > 0) this.#options.saveManagers(message.managers)
    if (message.role !== role || !isWanted(certificate, message)) this.#requestRenewal()
  }

  #requestRenewal(): void {
    this.#renewalWanted = true
    this.#renew?.()
  }

  /** Asks one manager after another until one issues a certificate for this node. */
  async #renewals(signal: AbortSignal): Promise<void> {
    const { files, clock, log } = this.#options
    signal.addEventListener('abort', () => this.#renew?.(), { once: true })
    for (let attempt = 0; !signal.aborted; ) {
      if (!this.#renewalWanted) {
        await new Promise<void>((resolve) => {
          this.#renew = resolve
        })
        continue
      }
      const { managers } = this
      const target = managers[attempt++ % Math.max(managers.length, 1)]
      try {
        if (target) {
          // Requests from here on refer to the old certificate, so they cause another renewal.
          this.#renewalWanted = false
          const renewed = await askCertificate({ dialer: this.#dialer, clock }, target, signal)
          files.role = renewed.role
          files.certificate = renewed.certificate
          this.#agent.refreshDescription()
          attempt = 0
          log.info({ role: files.role }, 'certificate renewed')
          for (const listener of [...this.#roleListeners]) listener()
          continue
        }
      } catch (error) {
        if (!(error instanceof CodedError)) throw error
        this.#renewalWanted = true
      }
      await sleep(clock, RENEWAL_RETRY_MS, signal)
    }
  }
}
