// Runs this node's data plane. Its input is the desired state, which swarmd sends, and the network end points of containers, which the
// Docker Engine creates. It applies both to the kernel, the WireGuard tunnels, the name server and the reserved ports.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { EncryptionStage } from '../api/networks/cluster-encryption.ts'
import { type DataPlaneKey, type DataPlaneProblem, MAX_REPORTED } from '../api/networks/data-plane.ts'
import { completeRanges, DEFAULT_NODE_RANGES, halvesOf } from '../api/networks/node-ranges.ts'
import { DEFAULT_DATA_PATH_PORT } from '../api/validation/defaults.ts'
import { Mutex } from '../lib/async/mutex.ts'
import { poll } from '../lib/async/poll.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import { realClock } from '../lib/time/awake-clock.ts'
import { type Clock, type Timer, untilMultipleMs } from '../lib/time/clock.ts'
import type { DataPlaneStatistics, DrainOptions } from './control/client.ts'
import type { EngineView } from './dns/dns-clients.ts'
import { dnsSockets, NameService } from './dns/name-service.ts'
import { leaveEndedByBoot } from './driver/ended-by-boot.ts'
import { EngineRecall } from './driver/engine-recall.ts'
import { EngineState, Leftovers } from './driver/engine-state.ts'
import { formerSubnetProblem } from './former-subnet.ts'
import type { OnEnded } from './kernel/connection-ender.ts'
import { KernelDataPlane } from './kernel/kernel-data-plane.ts'
import { containerLinks } from './kernel/namespace.ts'
import { sctpEndpoints } from './ports/port-sockets.ts'
import { ReservedPorts } from './ports/reserved-ports.ts'
import { hostPortsOf, ingressPorts } from './ports/wanted-ports.ts'
import { PathKeeper, probeSocket } from './probe/path-keeper.ts'
import type { HolderLink } from './process/holder-link.ts'
import { driverName } from './process/instance.ts'
import { bridgePort, type DataPlaneConfig, dataPlaneConfig, namespacePath } from './records/data-plane-config.ts'
import {
  type DesiredChange,
  type DesiredState,
  DesiredStore,
  EGRESS_NETWORK_ID,
  type LocalAttachment,
  settledStage,
} from './records/desired-state.ts'
import { HoldLimit } from './records/hold-limit.ts'
import { StateFile } from './records/state-file.ts'
import { DataPlaneReporter, type ReportBoard } from './report/data-plane-reporter.ts'
import { forwardProblems } from './report/forward-policy.ts'
import { hostAddresses, ownerOfPort } from './report/host-facts.ts'
import { SpareWatch } from './report/spare-watch.ts'
import { type KernelCounters, kernelCounters } from './report/statistics.ts'
import { StepQueue } from './report/step-queue.ts'
import { wireguardTunnels } from './report/wireguard-tunnels.ts'
import { type DrainView, untilDrained } from './until-drained.ts'
import { Encryption } from './wireguard/encryption.ts'

export interface NodeDataPlaneOptions {
  readonly stateDirectory: string
  readonly instance: number
  readonly holder: HolderLink
  readonly containers: EngineView
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const AUDIT_EVERY_MS = 5000
/** The tunnels of encrypted networks are checked once in this many audits. */
const TUNNEL_AUDITS = 6
/** The conntrack table is read once in this many audits: no event tells that it is full, and each read starts two programs. */
const TABLE_AUDITS = 3
const NETWORK_TIMEOUT_MS = 8000
const RECALL_TIMEOUT_MS = 5000
/** If several nodes share a host's network namespace, their VXLAN port numbers are this far apart. */
const PORTS_PER_INSTANCE = 10
const NOTHING_COUNTED = { masquerades: 0, isolatedPackets: 0, spoofedPackets: 0, guardedPackets: 0 }

export class NodeDataPlane {
  readonly #options: NodeDataPlaneOptions
  readonly #log: Log
  readonly #stateFile: StateFile
  readonly engine: EngineState
  readonly recall: EngineRecall
  readonly #report: DataPlaneReporter
  readonly #ports: ReservedPorts
  readonly #names: NameService
  readonly #encryption: Encryption
  readonly #leftovers: Leftovers
  readonly #paths: PathKeeper
  readonly #holds: HoldLimit
  readonly #spares: SpareWatch
  /** Ids of end points that a container uses according to the saved state, but whose network links are lost. */
  #linkless = new Set<string>()
  /** Ids of saved end points that this boot's kernel has never had. */
  #endedByBoot = new Set<string>()
  #forwardProblems: readonly DataPlaneProblem[] = []
  /** The value that `KernelDataPlane.hostRuleChanges` had when the host's forward chains were last read. */
  #forwardReadAt = -1
  #store = new DesiredStore()
  #config: DataPlaneConfig | undefined
  #kernel: KernelDataPlane | undefined
  /** Whether this process has received the complete state. Increments are refused before that. */
  #complete = false
  readonly #queue: StepQueue
  /** Runs changes and audits one after another, since a change may create or remove `#kernel`, which audits use. */
  readonly #steps = new Mutex()
  #auditTimer: Timer | undefined
  #audits = 0
  /** The stage of encryption that the kernel has for all peers. */
  #stage: EncryptionStage = 'off'
  #closed = false

  constructor(options: NodeDataPlaneOptions) {
    const { stateDirectory, instance, holder, clock, random, log } = options
    this.#options = options
    this.#log = log
    this.#stateFile = new StateFile(join(stateDirectory, 'desired.jsonl'), log)
    this.engine = new EngineState(join(stateDirectory, 'engine.json'), log)
    const limit = (): AbortSignal => this.after(RECALL_TIMEOUT_MS)
    this.recall = new EngineRecall({ engine: this.engine, driver: driverName(instance), limit, log })
    this.#ports = new ReservedPorts({ ownerOf: ownerOfPort, addresses: hostAddresses, sctpEndpoints, log })
    const [state, locals] = [() => this.state, () => this.engine.locals()]
    const onProblems = (): void => this.#report.post()
    this.#names = new NameService({ state, locals, engine: options.containers, onProblems, holder, clock, random, log })
    this.#paths = new PathKeeper({
      ...options,
      records: () => this.#store.state,
      locals: () => [...locals()].filter(({ endpointId }) => !this.#linkless.has(endpointId)),
      onChange: (keys) => {
        // After a failure, the next audit tries again.
        if (keys.length > 0 && this.#config) this.#queue.take(keys).catch(() => {})
        this.#report.post()
      },
      onEndedByPeer: (connections) => this.#kernel?.closeSockets(connections),
      onUnanswered: () => void this.#kernel?.checkTracking(),
    })
    this.#holds = new HoldLimit({
      store: () => this.#store,
      // After a failure, the next audit tries again.
      onEnd: (key) => void this.#queue.take([key]).catch(() => {}),
      clock: realClock(clock),
    })
    this.#spares = new SpareWatch({
      state: () => this.#store.state,
      hasClients: async (taskId) => {
        // The kernel counts packets only for end points that have been applied. Without this wait, a task with clients could count none.
        await this.#queue.settled()
        return (await this.#kernel?.clientPackets(taskId)) !== 0
      },
      onChange: onProblems,
      clock,
      log,
    })
    this.#leftovers = new Leftovers({ engine: this.engine, forget: (endpointId) => this.detach(endpointId) })
    this.#encryption = new Encryption({
      config: { instance },
      stateDirectory,
      changed: () => this.#report.post(),
      clock,
      log,
    })
    this.#report = new DataPlaneReporter({
      self: () => this.state.self,
      command: () => this.#kernel?.hostCommand,
      parts: () => ({
        port: this.config.dataPathPort,
        nodeSubnet: completeRanges(this.state.self?.ranges).subnet,
        ipv6Prefix: this.config.ipv6Prefix,
        encryptionKeys: this.#encryption.publicKeys(),
        encryptionProblem: this.#encryption.problem(),
        ...(this.#stage !== 'off' && {
          encryption: {
            stage: this.#stage,
            unreached: this.#encryption.unreached().slice(0, MAX_REPORTED),
            trial: this.#paths.trial.report,
          },
        }),
        ...(this.#paths.report.length > 0 && { brokenPaths: this.#paths.report.slice(0, MAX_REPORTED) }),
        ...(this.#spares.report.length > 0 && { spares: this.#spares.report }),
        problems: [
          ...this.#ports.problems,
          ...this.#egressProblems(),
          ...this.#forwardProblems,
          ...this.#names.problems,
        ],
      }),
    })
    this.#queue = new StepQueue((keys) => this.#runStep(keys))
  }

  get reports(): ReportBoard {
    return this.#report.board
  }

  get state(): DesiredState {
    return this.#paths.state
  }

  /**
   * The settings that the kernel should have now. If the cluster's address ranges change, the egress network keeps its old subnet until the
   * network is removed from the engine, because running containers keep their addresses.
   */
  get config(): DataPlaneConfig {
    const { instance } = this.#options
    const { self } = this.state
    const egress = [...this.engine.networks.values()].findLast(({ networkId }) => networkId === EGRESS_NETWORK_ID)
    const dataPathPort = (self?.dataPathPort || DEFAULT_DATA_PATH_PORT) + PORTS_PER_INSTANCE * instance
    return dataPlaneConfig({ instance, dataPathPort, ranges: self?.ranges, egressSubnet: egress?.subnets[0] })
  }

  get isEgressFormer(): boolean {
    return this.config.egressSubnet !== halvesOf(completeRanges(this.state.self?.ranges)).egress
  }

  /** Call this when a container that is not a task has started, stopped or been renamed. A problem in the report may list its name. */
  containersChanged(): void {
    if (this.isEgressFormer) this.#report.post()
  }

  get #hasOldConfig(): boolean {
    return !isDeepStrictEqual(this.#config, this.config)
  }

  /**
   * Loads the state that was saved last.
   * @returns whether the kernel has neither the data plane nor a container of it, as after a boot
   */
  async load(): Promise<boolean> {
    const [saved] = await Promise.all([this.#stateFile.load(), this.engine.load(), this.#names.load()])
    const namespace = namespacePath(this.config)
    this.#endedByBoot = leaveEndedByBoot(this.engine, namespace)
    if (this.recall.explains(await containerLinks(this.config), saved.state)) this.#store = saved
    this.#holds.endAll()
    return !existsSync(namespace) && [...this.engine.locals()].length === 0
  }

  /** Applies the loaded state to the kernel. After a failure, the next audit tries again. */
  async open(): Promise<void> {
    await this.#encryption.open()
    await this.#paths.start()
    if (this.state.self || this.#isRemovalUnfinished()) await this.#queue.take(undefined).catch(() => {})
    await this.refresh()
    this.#auditSoon()
  }

  /**
   * Applies a change. Resolves when it is in the kernel and on disk.
   * @throws {CodedError} DATA_PLANE_RESYNC if an increment comes before the complete state; also errors of the tools that change the kernel
   */
  async apply(change: DesiredChange): Promise<void> {
    if (!change.complete && !this.#complete) {
      throw new CodedError('DATA_PLANE_RESYNC', 'the complete state must be sent before increments', {
        retryable: true,
      })
    }
    const before = this.state.self
    const keys = this.#paths.follow(this.#store.apply(change))
    this.#holds.follow(keys)
    this.#complete = true
    const same = JSON.stringify(before) === JSON.stringify(change.self)
    await Promise.all([this.#queue.take(same ? keys : undefined), this.#save(change)])
    this.#spares.follow(keys)
    if (!same) await this.refresh()
  }

  /** The records as swarmd has sent them. Unlike `state`, they do not show which end points this node's probes have failed to reach. */
  records(): DesiredChange {
    return this.#store.whole()
  }

  #unusableError(): CodedError {
    const reason = this.#report.failure || 'it is still starting'
    return new CodedError('DATA_PLANE_FAILED', `the data plane of this node does not work: ${reason}`)
  }

  /**
   * Waits until the data plane works and has the record of this network.
   * @throws {CodedError} NETWORK_UNKNOWN after some seconds; DATA_PLANE_FAILED with the reason if the kernel refuses the state
   */
  async received(networkId: string): Promise<void> {
    const known = (): boolean =>
      this.#kernel !== undefined && (networkId === EGRESS_NETWORK_ID || this.state.networks.has(networkId))
    if (await poll(this.#options.clock, { everyMs: 50, withinMs: NETWORK_TIMEOUT_MS }, known)) return
    if (this.#report.failure !== '') throw this.#unusableError()
    throw new CodedError(
      'NETWORK_UNKNOWN',
      `this node has not received network ${networkId} from the managers yet, or it was removed`,
    )
  }

  /** Waits until the kernel has this network. @throws {CodedError} as `received` */
  async network(networkId: string): Promise<void> {
    await this.received(networkId)
    if (networkId === EGRESS_NETWORK_ID && this.#hasOldConfig) await this.#queue.take(undefined)
    await this.#queue.settled()
  }

  async attach(local: LocalAttachment): Promise<{ readonly device: string }> {
    const kernel = this.#kernel
    if (!kernel && this.state.self) throw this.#unusableError()
    if (!kernel) throw new CodedError('NOT_IN_CLUSTER', 'this node is in no cluster')
    this.#endedByBoot.delete(local.endpointId)
    await this.#ports.claim(local.endpointId, hostPortsOf(local))
    try {
      if (local.ports?.some(({ addresses }) => addresses !== undefined)) await kernel.setServedPorts(this.#ports.served)
      const attached = await kernel.attach(local)
      this.#linkless.delete(local.endpointId)
      this.#names.attachmentsChanged()
      this.#paths.attachmentsChanged()
      return attached
    } catch (error) {
      // After a failed Join, the engine does not call Leave, which would release the ports.
      await this.#ports.release(local.endpointId)
      throw error
    }
  }

  async detach(endpointId: string): Promise<void> {
    if (this.#endedByBoot.delete(endpointId)) return
    this.#paths.attachmentsChanged()
    await this.#kernel?.detach(endpointId)
    await this.#ports.release(endpointId)
    this.#names.attachmentsChanged()
  }

  /** Resolves when the task's connections are idle, with all requests answered and all data delivered, or after the time limit. */
  drained(options: DrainOptions, signal: AbortSignal): Promise<void> {
    const view: DrainView = {
      traffic: (taskId, paused) => this.#kernel?.traffic(taskId, paused),
      state: () => this.state,
      clock: this.#options.clock,
    }
    return untilDrained(view, options, signal)
  }

  after(delayMs: number): AbortSignal {
    const timeout = new AbortController()
    realClock(this.#options.clock).setTimer(delayMs, () => timeout.abort())
    return timeout.signal
  }

  /** Reads the host's routes and MTU again, and updates the report. */
  refresh(): Promise<void> {
    return this.#report.refresh()
  }

  /** Looks again for what drops packets on this host, and updates the report. @returns texts for users */
  async readHostProblems(): Promise<readonly string[]> {
    const ofTable = (await this.#kernel?.readConnectionTable()) ?? []
    this.#reportRefusals()
    const found = [...ofTable, ...(await this.#readForwarding())].map(({ message }) => message)
    return [this.#report.failure, ...found].filter(Boolean)
  }

  /** Reads the forward chains of the host's own firewall again, and returns what they drop. */
  async #readForwarding(): Promise<readonly DataPlaneProblem[]> {
    const [kernel, { self }] = [this.#kernel, this.state]
    if (!kernel || !self) return []
    this.#forwardReadAt = kernel.hostRuleChanges
    const host = { ...this.config, address: self.address, tunnels: wireguardTunnels(this.config, this.state) }
    this.#forwardProblems = await forwardProblems(kernel.hostCommand, host)
    this.#report.post()
    return this.#forwardProblems
  }

  /** @param counted whether to include the kernel's counters */
  async statistics(counted: boolean): Promise<DataPlaneStatistics> {
    const kernel = counted ? await this.#kernelCounters() : undefined
    return { repairs: this.#kernel?.repairs ?? 0, kernel, problems: this.reports.posted.report.problems }
  }

  async #kernelCounters(): Promise<KernelCounters> {
    return this.#kernel && this.#config ? kernelCounters(this.#config) : NOTHING_COUNTED
  }

  rotateKeys(): Promise<void> {
    return this.#encryption.rotate()
  }

  /** Ends the work of this process. Links, rules and tunnels stay in the kernel, so that traffic continues. */
  async close(): Promise<void> {
    this.#closed = true
    this.#auditTimer?.cancel()
    this.#holds.endAll()
    this.#spares.close()
    await this.#paths.close()
    await this.#queue.settled()
    this.#names.close()
    this.#ports.close()
    await Promise.all([this.#encryption.close(), this.#kernel?.close()])
    await this.#stateFile.close()
    await this.engine.save()
  }

  async #runStep(keys: readonly DataPlaneKey[] | undefined): Promise<void> {
    try {
      const hasPeers = !keys || keys.some(({ kind }) => kind === 'peer')
      const stage = (hasPeers && settledStage(this.state)) || this.#stage
      await this.#steps.run(() => this.#applyToKernel(keys))
      const isNewStage = stage !== this.#stage
      this.#stage = stage
      if (hasPeers) this.#paths.trial.follow(stage)
      if (isNewStage) this.#report.post()
      this.#report.kernelFailed(undefined)
      this.#reportRefusals()
    } catch (error) {
      this.#log.error(
        { code: errorCode(error), reason: errorMessage(error) },
        'could not apply the data plane state to the kernel',
      )
      this.#report.kernelFailed(errorMessage(error))
      throw error
    }
  }

  async #applyToKernel(keys: readonly DataPlaneKey[] | undefined): Promise<void> {
    const { self } = this.state
    if (!self) {
      await this.#takeDown()
      return
    }
    if (!this.#kernel) await this.recall.endpoints(await containerLinks(this.config), this.config.ipv6Prefix)
    const { config } = this
    if (!this.#kernel || this.#hasOldConfig) {
      await this.#kernel?.close()
      // If `open` fails below, `#kernel` must stay empty, so that the next attempt creates it again.
      this.#kernel = undefined
      const { clock, log } = this.#options
      this.#config = config
      for (const local of this.engine.locals()) await this.#claimAgain(local)
      await this.#ports.set(ingressPorts(this.state))
      await this.#encryption.apply(this.state)
      const onDrift = (): void => void this.#afterDrift()
      const onEnded: OnEnded = (nodeNumber, connections) => this.#paths.tellEnded(nodeNumber, connections)
      const kernel = new KernelDataPlane({ config, servedPorts: this.#ports.served, clock, log, onDrift, onEnded })
      await kernel.open(this.state, [...this.engine.locals()])
      await this.#findLinkless(kernel)
      this.#kernel = kernel
      await this.#openSockets(config)
      await this.#names.audit(config)
      void this.#paths.audit(config)
      this.#names.changed(keys)
      await this.#renumberContainers(kernel, config)
      this.#report.post()
      return
    }
    const portsMayDiffer = !keys || keys.some(({ kind }) => kind === 'overlay-service' || kind === 'overlay-network')
    // Reserve the ports before the rules change, so that the rules do not redirect a port that another program uses.
    if (portsMayDiffer) await this.#reservePorts(this.#kernel)
    await this.#encryption.apply(this.state)
    await this.#kernel.apply(this.state, keys)
    this.#names.changed(keys)
  }

  /** Opens all sockets of the namespace at once, since each opening starts a process. The audits retry and report what fails here. */
  async #openSockets(config: DataPlaneConfig): Promise<void> {
    const namespace = namespacePath(config)
    const sockets = [...dnsSockets(namespace, config.dnsAddress), probeSocket(namespace)]
    await this.#options.holder.open(namespace, sockets).catch(() => {})
  }

  /** Finds the end points whose network link is missing. No container can join a network meanwhile, since `#kernel` is not set yet. */
  async #findLinkless(kernel: KernelDataPlane): Promise<void> {
    const ids = [...this.engine.locals()].map(({ endpointId }) => endpointId)
    const links = ids.length > 0 ? await kernel.linkNames() : new Set()
    this.#linkless = new Set(links.size > 0 ? ids.filter((id) => !links.has(bridgePort(id))) : [])
    this.#paths.attachmentsChanged()
  }

  /** Moves running containers to the cluster's current IPv6 prefix, because other nodes derive the containers' addresses from it. */
  async #renumberContainers(kernel: KernelDataPlane, { ipv6Prefix }: DataPlaneConfig): Promise<void> {
    const { endpoints } = this.engine
    for (const [id, endpoint] of [...endpoints]) {
      const { local, joined, ipv6Prefix: former = DEFAULT_NODE_RANGES.ipv6Prefix } = endpoint
      const isOnGateway = local.networkId === EGRESS_NETWORK_ID || this.state.networks.get(local.networkId)?.ingress
      if (former === ipv6Prefix || !joined || !isOnGateway || !(await kernel.renumber(local, former))) continue
      if (endpoints.get(id) === endpoint) endpoints.set(id, { ...endpoint, ipv6Prefix })
      await this.engine.save()
    }
  }

  #egressProblems(): readonly DataPlaneProblem[] {
    if (!this.isEgressFormer) return []
    return [formerSubnetProblem(this.config.egressSubnet, this.engine.locals(), this.#options.containers)]
  }

  async #reservePorts(kernel: KernelDataPlane): Promise<void> {
    if (!(await this.#ports.set(ingressPorts(this.state)))) return
    await kernel.setServedPorts(this.#ports.served)
    this.#report.post()
  }

  /**
   * Reserves the host-mode ports of a running container again after a restart of this process. Never throws: the
   * container keeps a port even if another program has taken it in the meantime.
   */
  async #claimAgain(local: LocalAttachment): Promise<void> {
    try {
      await this.#ports.claim(local.endpointId, hostPortsOf(local))
    } catch (error) {
      this.#log.warn(
        { endpointId: local.endpointId, reason: errorMessage(error) },
        'could not reserve a host-mode port',
      )
    }
  }

  /**
   * True if the node has left its cluster but its data plane is still in the kernel, because an earlier process ended during the removal.
   */
  #isRemovalUnfinished(): boolean {
    return this.state.revision > 0 && existsSync(namespacePath(this.config))
  }

  async #takeDown(): Promise<void> {
    this.#names.end()
    this.#forwardProblems = []
    await this.#paths.audit(undefined)
    await this.#ports.set([])
    await this.#encryption.apply(this.state)
    const kernel = this.#kernel
    this.#kernel = undefined
    await kernel?.close()
    // If the network namespace is missing, remove nothing: there is no data plane, and links with the same names may
    // belong to another program.
    const config = this.#config ?? this.config
    if (kernel || existsSync(namespacePath(config))) await KernelDataPlane.remove(config)
  }

  async #save(change: DesiredChange): Promise<void> {
    try {
      await this.#stateFile.append(change, this.#store)
      this.#report.saveFailed(undefined)
    } catch (error) {
      this.#report.saveFailed(errorMessage(error))
    }
  }

  #auditSoon(): void {
    const clock = realClock(this.#options.clock)
    this.#auditTimer = clock.setTimer(untilMultipleMs(clock.nowMs(), AUDIT_EVERY_MS), () => void this.#audit())
  }

  async #audit(): Promise<void> {
    const checksTunnels = this.#audits++ % TUNNEL_AUDITS === 0
    const comparesKernel = this.#kernel?.isAuditDue ?? checksTunnels
    try {
      if (this.#queue.isBehind || (this.state.self && (!this.#kernel || this.#hasOldConfig)))
        await this.#queue.take(undefined)
      await this.#queue.settled()
      if (this.#kernel) {
        // Check the encryption more often than the kernel: the check costs nothing if no network is encrypted.
        if (comparesKernel || checksTunnels) await this.#encryption.audit()
        if (comparesKernel) await this.#kernel?.audit()
        if (this.#audits % TABLE_AUDITS === 0) await this.#kernel?.readConnectionTable()
        await this.#steps.run(() => this.#auditNamesAndPorts())
        if (comparesKernel) await this.#sweepLeftovers()
        if (comparesKernel || this.#forwardReadAt !== this.#kernel?.hostRuleChanges) await this.#readForwarding()
      }
    } catch (error) {
      this.#log.warn({ code: errorCode(error), reason: errorMessage(error) }, 'the data plane audit failed')
    }
    if (comparesKernel) await this.refresh()
    if (!this.#closed) this.#auditSoon()
  }

  /** Checks and restores the name server's sockets and the reserved ports. */
  async #auditNamesAndPorts(): Promise<void> {
    if (!this.#kernel || !this.#config) return
    await this.#names.audit(this.#config)
    void this.#paths.audit(this.#config)
    await this.#renumberContainers(this.#kernel, this.#config)
    await this.#reservePorts(this.#kernel)
    this.#reportRefusals()
  }

  /** Called after damaged links or rules in the kernel were repaired: the same damage may have affected DNS and published ports. */
  async #afterDrift(): Promise<void> {
    try {
      await this.#steps.run(() => this.#auditNamesAndPorts())
    } catch (error) {
      this.#log.warn(
        { code: errorCode(error), reason: errorMessage(error) },
        'could not restore DNS or published ports',
      )
    }
  }

  async #sweepLeftovers(): Promise<void> {
    if (!this.#kernel || this.engine.endpoints.size + this.engine.egress.size === 0) return
    const links = await this.#kernel.linkNames()
    if (links.size === 0) return // the links could not be listed, so it is unknown which end points are stale
    const linked = new Set([...this.engine.endpoints.keys()].filter((id) => links.has(bridgePort(id))))
    const gone = await this.#leftovers.sweep(linked, this.#options.clock.nowMs())
    if (gone.length > 0) this.#log.info({ gone }, 'removed stale end points of a crashed engine')
  }

  #reportRefusals(): void {
    this.#report.refused(this.#kernel?.problems ?? [])
  }
}
