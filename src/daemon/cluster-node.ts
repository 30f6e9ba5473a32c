// This machine as a node of one cluster. A node is always a worker, and also a manager while its certificate says so (manager-role.ts). To
// change a node's role, the cluster tells the node to renew its certificate.

import { setMaxListeners } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { withVariantNames } from '../api/images/built-image.ts'
import type { DataPlaneProblem } from '../api/networks/data-plane.ts'
import { isOnlyManager, type ManagerAddress } from '../api/networks/manager-address.ts'
import type { Task } from '../api/objects.ts'
import type { NodeStatusJson } from '../api/observe/own-restarts.ts'
import type { TaskSocketKind } from '../api/settings/cluster-settings.ts'
import type { NodeDescription } from '../api/spec.ts'
import { Scope } from '../lib/async/scope.ts'
import { errorCode, errorMessage } from '../lib/errors.ts'
import type { Dialer } from '../lib/net/connection.ts'
import { tlsPeerSockets } from '../lib/net/peer-sockets.ts'
import { PeerClient } from '../lib/net/tls-request.ts'
import { WsDialer } from '../lib/net/ws-connection.ts'
import { tlsInfo } from '../lib/net/x509-node.ts'
import { someOf } from '../lib/text/some-of.ts'
import { sleep } from '../lib/time/clock.ts'
import { VERSION } from '../lib/version.ts'
import { CfsslSigner, type ExternalSigner } from '../manager/ca/external-ca.ts'
import type { Manager } from '../manager/manager.ts'
import { OWN_FEATURE_LEVEL } from '../manager/store/own-level.ts'
import { rootDigest } from '../manager/trust/join-token.ts'
import type { DesiredState } from '../overlay/records/desired-state.ts'
import { hostPrivateRanges } from '../overlay/report/host-facts.ts'
import { Agent, type ClusterMessage } from '../worker/agent.ts'
import { ResticBackups } from '../worker/backups/restic-backups.ts'
import { DiskProbe } from '../worker/disks/disk-probe.ts'
import { BindContents } from '../worker/docker/bind-contents.ts'
import { BindProbe } from '../worker/docker/bind-probe.ts'
import { BuiltImageSweep } from '../worker/docker/built-image-sweep.ts'
import { CleanUp } from '../worker/docker/clean-up.ts'
import type { SocketSource } from '../worker/docker/container-body.ts'
import { DockerExecutor } from '../worker/docker/docker-executor.ts'
import { EngineClient } from '../worker/docker/engine-client.ts'
import { LogLinks } from '../worker/docker/log-links.ts'
import { NetworkKeeper } from '../worker/docker/network-keeper.ts'
import { logFolder } from '../worker/logs/log-folder.ts'
import { LogKeeper } from '../worker/logs/log-keeper.ts'
import { LevelWorkerStorage } from '../worker/storage/level-worker-storage.ts'
import { sealedFolder } from '../worker/storage/sealed-folder.ts'
import { KernelMeter } from '../worker/usage/kernel-meter.ts'
import { MemoryWatch } from '../worker/usage/memory-watch.ts'
import { UsageMonitor } from '../worker/usage/usage-monitor.ts'
import { EngineVolumes } from '../worker/volumes/engine-volumes.ts'
import { type AddressChange, AddressWatch, type LostAddress, type MemberAddresses } from './address-watch.ts'
import { boundHost, hostOf, localAddress } from './addresses.ts'
import { saveWholeImage } from './api/cluster/images/whole-archive.ts'
import { ContainerAttachments } from './container-attachments.ts'
import { disksOf } from './disk/disk-level.ts'
import { unusedImagesFile, usageFile } from './disk/history-files.ts'
import { Engine } from './engine/engine.ts'
import { ENGINE_BEHIND, isEngineBehind } from './engine-behind.ts'
import { reportingClock } from './identity/clock-report.ts'
import { CurrentIdentity, certificateOf, type Identity } from './identity/identity.ts'
import type { IdentityFile } from './identity/identity-file.ts'
import type { Membership, MembershipFile } from './identity/membership-file.ts'
import { CertificateRenewer, overdueCertificate } from './identity/renewal.ts'
import { lostAddressProblems } from './lost-address-problems.ts'
import type { Machine } from './machine.ts'
import { ManagerRole } from './manager-role.ts'
import type { MembershipFacts } from './metrics/sampler.ts'
import { parseEngineAddress } from './options.ts'
import { imageCommands } from './peer-images.ts'
import { DriverPlugins } from './plugins/driver-plugins.ts'
import { Rejoin } from './rejoin.ts'
import { swarmdProgram } from './resume-command.ts'

export interface ClusterNodeOptions extends Machine {
  /** the swarm directory under the data root */
  readonly directory: string
  readonly identity: Identity
  readonly identityFile: IdentityFile
  readonly membership: Membership
  readonly membershipFile: MembershipFile
  /** The node is being started by `swarm join`. */
  readonly isNewcomer: boolean
  /** Called when the machine's addresses have changed. The caller must then replace this node by one with the new addresses. */
  readonly onAddresses: (next: MemberAddresses) => void
}

const CLONE_CHECK_MS = 2000

export class ClusterNode {
  readonly #options: ClusterNodeOptions
  readonly #identity: CurrentIdentity
  readonly #renewer: CertificateRenewer
  readonly #memory: MemoryWatch
  readonly #executor: DockerExecutor
  readonly #agent: Agent
  readonly #storage: LevelWorkerStorage
  readonly #networkKeeper: NetworkKeeper
  readonly #cleanUp: CleanUp
  readonly #logs: LogKeeper
  readonly #builtImages: BuiltImageSweep
  #keptImages: readonly string[] | undefined
  #recoveredImages: readonly string[] = []
  readonly managerRole: ManagerRole
  readonly client: PeerClient
  readonly externalSigner: ExternalSigner
  /** attachments of plain containers (`docker run --network`) to cluster networks */
  readonly attachments: ContainerAttachments
  readonly volumes: EngineVolumes
  readonly backups: ResticBackups
  readonly usage: UsageMonitor
  /** the advertised IP address */
  readonly address: string
  #lost: readonly LostAddress[] = []
  readonly #rejoin: Rejoin
  #isRemoved = false
  #taskSocket: TaskSocketKind = 'swarmd'
  #hasLiveRestore = true
  #hasEngineAnswered = false
  /** The latest write of the managers' addresses to the membership file. `run` waits for this write before it ends. */
  #noted: Promise<void> | undefined
  readonly #checked = new AbortController()
  #onRegistered: () => void = () => {}
  /** Resolves when a leader has accepted this node's first session. */
  readonly registered: Promise<void>

  constructor(options: ClusterNodeOptions) {
    const { directory, engine, identityFile, disk, dataPlane, identity, membership, clock, random, log } = options
    this.#options = options
    this.address = hostOf(membership.advertiseAddress)
    this.#identity = new CurrentIdentity(identity)
    const { credentials } = this.#identity
    this.client = new PeerClient({ credentials, clock })
    this.externalSigner = new CfsslSigner({ credentials, clock })
    this.registered = new Promise((resolve) => {
      this.#onRegistered = resolve
    })
    this.managerRole = new ManagerRole({
      ...options,
      identity: this.#identity,
      managers: () => this.managers.filter((manager) => manager.nodeId !== this.nodeId),
      sessionLeaderId: () => this.#agent.leader?.nodeId,
      // Only the session shows that the leader is new enough. An older one would gain a voter that ignores it, and might lose its quorum.
      // A member that returns does not wait, because it has no session while its engine is down.
      mayJoin: options.isNewcomer ? this.registered : Promise.resolve(),
      requestRenewal: () => this.#renewer.requestRenewal(),
      onBackupProblem: () => this.#agent.refreshDescription(),
    })
    this.#renewer = new CertificateRenewer({
      identity: this.#identity,
      save: (renewed, signal) => this.managerRole.writeWithRetry(() => identityFile.save(renewed), signal),
      managers: () => this.managers.map((manager) => manager.address),
      issueHere: (csr) => this.managerRole.renewOwn(csr),
      request: (target, request) => this.client.request(target, request),
      clock,
      random,
      log,
    })
    const engineAddress = parseEngineAddress(engine)
    const drivers = new DriverPlugins({ engine: new Engine(engineAddress, clock), clock })
    this.#memory = new MemoryWatch({ clock, log })
    this.#executor = new DockerExecutor({
      memory: this.#memory,
      nodeId: identity.nodeId,
      engine,
      execRoot: options.execRoot,
      clock,
      log,
      dataPlane,
      onInfo: (info) => {
        this.#hasEngineAnswered = true
        this.#hasLiveRestore = info.LiveRestoreEnabled === true
      },
      beforeRemoval: (container, signal) => this.#logs.beforeRemoval(container, signal),
      endedTasks: () => dataPlane.endedTasks(),
      imageFromPeer: (request, signal) => this.#agent.imageFromPeer(request, signal),
      isRecoveredImage: (image) => this.#recoveredImages.includes(image),
      dockerSocket: () => this.dockerSocket(),
      ...(options.roleSockets && { roleSockets: options.roleSockets }),
      // swarmd finds plugins only on its own machine, and a remote engine has its plugins elsewhere.
      ...(engineAddress.kind === 'unix' && { plugins: () => drivers.list() }),
    })
    this.volumes = new EngineVolumes({
      engine: new EngineClient(engine),
      runDirectory: join(options.execRoot, 'volumes'),
      pauseGuard: { program: swarmdProgram(), engine },
      onRemoval: () => this.#agent.refreshDescription(),
      clock,
      random,
      log,
    })
    this.backups = new ResticBackups({
      volumes: this.volumes.forRepository,
      saveImage: (name) => saveWholeImage(new Engine(engineAddress, clock), name),
      runDirectory: join(options.execRoot, 'backups'),
      stateDirectory: directory,
      clock,
      random,
      log,
    })
    this.usage = new UsageMonitor({
      meter: new KernelMeter(),
      storage: usageFile(directory),
      isShortOfDisk: () => disk.state.pressure.length > 0,
      disks: () => disksOf(disk.state.spaces),
      clock,
      log,
    })
    this.#logs = new LogKeeper({
      folder: logFolder(join(directory, 'logs'), clock),
      executor: this.#executor,
      safeguards: new LogLinks({ engine: new EngineClient(engine), folder: join(directory, 'logs', 'running'), log }),
      pressure: () => disk.state.pressure,
      clock,
      log,
    })
    const sourceClient = new EngineClient(engine)
    const sources = new BindProbe(() => sourceClient.docker(), clock)
    const contents = new BindContents(clock, () => this.#agent.refreshDescription())
    this.#storage = new LevelWorkerStorage(join(directory, 'worker'), options)
    this.#agent = new Agent({
      nodeId: identity.nodeId,
      dialer: this.#withLocalManager(reportingClock(new WsDialer({ credentials, clock }), credentials, clock)),
      executor: this.#executor,
      dataPlane,
      witness: {
        begin: (order) =>
          dataPlane.beginWitness({
            order,
            credentials: credentials(),
            engine:
              engineAddress.kind === 'unix'
                ? { socketPath: engineAddress.path }
                : { host: engineAddress.host, port: engineAddress.port },
            hasLiveRestore: this.#hasLiveRestore,
          }),
        dismiss: () => dataPlane.dismissWitness(),
      },
      volumes: this.volumes,
      backups: this.backups,
      lookAtSources: (paths) => sources.lookAt(paths),
      digestSources: (read, unread) => contents.digestsOf(read, unread),
      largeFolders: () => ({ ...contents.largeFolders(), ...sources.largeFolders() }),
      folderDevices: () => contents.folderDevices(),
      disks: new DiskProbe(join(directory, 'disks.json'), clock),
      images: imageCommands(new Engine(engineAddress, clock)),
      peerSockets: tlsPeerSockets(boundHost(membership), credentials, clock),
      usage: this.usage,
      logs: this.#logs,
      storage: this.#storage,
      sealedFiles: sealedFolder(join(directory, 'resume')),
      clock,
      random,
      log,
      managers: membership.managers,
      address: hostOf(membership.advertiseAddress),
      dataPathAddress: membership.dataPathAddress,
      privateRanges: hostPrivateRanges,
      featureLevel: OWN_FEATURE_LEVEL,
      describe: (described) => ({
        ...options.describe(described),
        TLSInfo: this.#tlsInfo(),
        ...(disk.state.pressure.length > 0 && { DiskPressure: disk.state.pressure }),
        ...(this.managerRole.backups?.problem && { BackupProblem: this.managerRole.backups.problem }),
        ...(options.identityFile.unlockKey && clearKeys(this.managerRole.foldersWithUnencryptedKeys())),
        ...overdueCertificate(this.#identity.parsed.certificate, clock.wallMs()),
        ...this.#memory.description(),
        ...this.volumes.removed.description(),
        ...this.#agent.requests.description(),
        SwarmdVersion: VERSION,
      }),
      localApi: async () => options.localApi(),
      onClusterChange: (message) => this.#onCluster(message),
      attachmentsInUse: () => this.attachments.inUse(),
      onAssigned: () => this.attachments.resendStates(),
    })
    this.#rejoin = new Rejoin({
      node: this,
      agent: this.#agent,
      renewer: this.#renewer,
      isRemoved: () => this.#isRemoved,
      clock,
    })
    this.#builtImages = new BuiltImageSweep({
      engine: new EngineClient(engine),
      needed: () => this.#keptImages && [...this.#keptImages, ...this.#agent.taskImages()],
      clock,
      log,
    })
    this.#cleanUp = new CleanUp({
      engine: new EngineClient(engine),
      taskImages: () => this.#agent.taskImages(),
      underPressure: () => disk.state.pressure.length > 0,
      memory: unusedImagesFile(directory),
      clock,
      log,
    })
    const parts = { agent: this.#agent, leases: this.#executor.networks, log }
    this.#networkKeeper = new NetworkKeeper({ ...parts, engine: new EngineClient(engine), clock })
    this.attachments = new ContainerAttachments({ ...parts, keeper: this.#networkKeeper })
  }

  get nodeId(): string {
    return this.#identity.value.nodeId
  }

  get identity(): Identity {
    return this.#identity.value
  }

  /** This node's manager, once it is a member of the consensus group; undefined before, and on workers. */
  get manager(): Manager | undefined {
    return this.managerRole.manager
  }

  /** While the state of this node's manager is damaged: a text for users that says what is wrong and what to do. */
  get damage(): string | undefined {
    return this.managerRole.damage
  }

  /** While the leader is too old for this node: a text for users with the ways out. */
  get oldLeader(): string | undefined {
    return this.#agent.oldLeader
  }

  /** Addresses of managers. The manager that this node is connected to comes first. */
  get managers(): readonly ManagerAddress[] {
    const first = this.#agent.connectedTo ?? this.#rejoin.target
    const known = this.#agent.managers
    const all = known.length > 0 ? known : this.#options.membership.managers
    return first ? [first, ...all.filter((manager) => manager.address !== first.address)] : all
  }

  /** This node's tasks, including ended ones. */
  tasks(): readonly Task[] {
    return this.#agent.tasks()
  }

  nodeStatus(): NodeStatusJson {
    const newerLeader = this.oldLeader && `a newer leader: ${this.oldLeader}`
    const WaitsFor =
      newerLeader ??
      this.managerWaitsFor ??
      this.#storage.awaited ??
      (this.#hasEngineAnswered ? undefined : 'its Docker Engine')
    return { ...this.#agent.nodeStatus(), ...(WaitsFor && { WaitsFor }) }
  }

  /** Why this node, which should be a manager, is none yet: what it waits for, as a text for users. */
  get managerWaitsFor(): string | undefined {
    if (this.managerRole.role !== 'manager') return undefined
    if (this.#checked.signal.aborted) return this.managerRole.awaited
    return this.#storage.awaited ?? 'the check that no other machine has its identity'
  }

  /** This node's data for metrics and support bundles. */
  facts(): MembershipFacts {
    const { nodeId, clusterId } = this.#identity.value
    const { manager } = this
    return {
      nodeId,
      clusterId,
      certificateExpiresMs: certificateOf(this.#identity.value).expiresMs,
      hasSession: this.#agent.connectedTo !== undefined,
      heartbeats: this.#agent.heartbeats,
      cleanedUp: this.#cleanUp.removed,
      routes: this.#agent.requests.counts,
      usage: this.usage.totals(),
      manager: manager && {
        metrics: manager.metrics(),
        raft: manager.status(),
        backups: this.managerRole.backups?.facts,
      },
    }
  }

  /** See `Rejoin.run`. */
  rejoin(address: string): Promise<void> {
    return this.#rejoin.run(address)
  }

  /**
   * Runs until `signal` aborts.
   * @throws {CodedError} NODE_REMOVED, NODE_CLONED; LISTEN_FAILED; other errors that a manager or worker can not recover from
   */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { directory, disk } = this.#options
    await mkdir(directory, { recursive: true, mode: 0o700 })
    const scope = new Scope(signal)
    setMaxListeners(0, scope.signal) // more loops listen to the signal than Node.js allows without a warning
    const startManager = (): void => {
      scope.spawn('manager', (running) => this.managerRole.run(running))
      this.#checked.abort()
    }
    const mayBeClone = this.managerRole.role === 'manager' && !this.managerRole.hasManager
    // The agent opens its storage before the manager starts, and on a full disk that needs the reserve.
    if (this.managerRole.role === 'manager') disk.keepReserve()
    scope.spawn('agent', (running) => this.#agent.run({ signal: running, ...(mayBeClone && { startManager }) }))
    scope.spawn('attachments', (running) => this.attachments.run(running))
    scope.spawn('volumes', (running) => this.volumes.run(running))
    scope.spawn('clean-up', (running) => this.#cleanUp.run(running))
    scope.spawn('logs', (running) => this.#logs.run(running))
    scope.spawn('built images', (running) => this.#builtImages.run(running))
    scope.spawn('networks', (running) => this.#networkKeeper.run(running))
    scope.spawn('requests', (running) => this.#agent.requests.run(running, this.#options.servesMetrics === true))
    scope.spawn('memory', (running) => this.#memory.run(running))
    scope.spawn('addresses', (running) =>
      new AddressWatch(this.#options).run((news) => this.#onAddressChange(news), running),
    )
    scope.spawn('certificate', (running) => this.#renewer.run({ signal: running }))
    if (!mayBeClone) startManager()
    const unsubscribeDisk = disk.subscribe(() => {
      this.#agent.refreshDescription()
      this.#cleanUp.pressureChanged()
      this.#logs.pressureChanged()
    })
    const unsubscribeIdentity = this.#identity.subscribe(() => this.#agent.refreshDescription())
    try {
      await scope.wait()
    } catch (error) {
      this.#isRemoved = errorCode(error) === 'NODE_REMOVED'
      throw error
    } finally {
      unsubscribeDisk()
      unsubscribeIdentity()
      await scope.close()
      await this.#noted
      await disk.leaveReserve()
      this.client.close()
    }
  }

  /** Waits up to CLONE_CHECK_MS for the check that no other machine has this node's identity. Until then, a manager looks like a worker. */
  untilChecked(): Promise<void> {
    return sleep(this.#options.clock, CLONE_CHECK_MS, this.#checked.signal)
  }

  /** Keeps telling the managers that this machine is a clone of another node: see `Agent.reportClone`. */
  reportClone(signal: AbortSignal): Promise<void> {
    return this.#agent.reportClone(signal)
  }

  records(): DesiredState | undefined {
    return this.#agent.records()
  }

  /** Call this when swarmd stops, before the signal of `run` aborts, because the machine may be shutting down. */
  depart(): Promise<void> {
    return this.#agent.depart()
  }

  /**
   * Tells the managers that this node leaves the cluster, so that they mark it down and move its tasks at once. Call this before the signal
   * of `run` aborts.
   */
  announceLeave(): void {
    this.#agent.announceLeave()
  }

  /**
   * Removes the containers of this node's tasks, and their files and networks. Call this after `run` has ended, if the node leaves the
   * cluster.
   */
  async removeContainers(signal: AbortSignal): Promise<void> {
    await this.#agent.removeContainers({ signal })
    if (!signal.aborted) await this.#executor.dispose()
  }

  /**
   * Wraps `dialer`, so that this node reaches its own manager at a local address. The advertised address may not work from this machine
   * (for example behind a NAT), and a stored address may be outdated.
   */
  #withLocalManager(dialer: Dialer): Dialer {
    const { advertiseAddress, listenAddress } = this.#options.membership
    return {
      dial: (options) => {
        const isOwn =
          this.managerRole.hasManager && (options.address === advertiseAddress || options.nodeId === this.nodeId)
        return dialer.dial(isOwn ? { ...options, address: localAddress(listenAddress) } : options)
      },
    }
  }

  /** An address of this node that the machine no longer has. */
  get lostAddress(): string | undefined {
    return this.#lost[0]?.address
  }

  #onAddressChange({ next, lost }: AddressChange): void {
    this.#lost = lost
    const problems = this.#addressProblems(this.managers)
    for (const { code, message } of problems)
      this.#options.log.error({ code, reason: message }, 'this node has lost an address')
    this.#agent.setOwnProblems(problems)
    if (next) this.#options.onAddresses(next)
  }

  #addressProblems(managers: readonly ManagerAddress[]): readonly DataPlaneProblem[] {
    return lostAddressProblems(this.#lost, this.#options.membership, isOnlyManager(this.nodeId, managers))
  }

  /** The root CA that this node trusts, and the issuer of its certificate. */
  #tlsInfo(): ReturnType<typeof tlsInfo> {
    return tlsInfo(this.#identity.value.rootsPem[0] ?? '', this.#identity.parsed.issuerPem)
  }

  /**
   * Whether this node trusts exactly the cluster's current root certificates, and its own certificate comes from the
   * root that the cluster uses now.
   */
  #hasTrust({ trust }: ClusterMessage): boolean {
    if (!trust) return true
    const { issuer, roots } = trust
    const own = this.#identity.value.rootsPem.map(rootDigest)
    return rootDigest(this.#identity.parsed.issuerPem) === issuer && own.join() === roots.join()
  }

  /** What a container gets in place of /var/run/docker.sock; undefined: that path itself. */
  async dockerSocket(): Promise<SocketSource | undefined> {
    if (this.#taskSocket !== 'engine') return this.#options.dockerSocket()
    return isEngineBehind(this.#options.engine) ? { path: ENGINE_BEHIND, isShared: false } : undefined
  }

  #onCluster(message: ClusterMessage): void {
    this.#onRegistered()
    const { role, taskSocket, cleanUp, keptImages } = message
    this.#noted = this.#options.membershipFile
      .noteManagers(message.managers)
      .catch((error: unknown) => this.#options.log.warn({ reason: errorMessage(error) }, 'could not save the managers'))
    if (this.#lost.length > 0) this.#agent.setOwnProblems(this.#addressProblems(message.managers))
    this.#taskSocket = taskSocket
    this.#keptImages = keptImages
    this.#recoveredImages = message.recoveredImages ?? []
    this.#logs.set(message.keptLogs)
    this.#cleanUp.set(cleanUp, withVariantNames(keptImages))
    if (role === this.managerRole.role && this.#hasTrust(message)) return
    this.#options.log.info({ role }, 'the role of this node or the root CA has changed: renewing the certificate')
    this.#renewer.requestRenewal()
  }
}

function clearKeys(folders: readonly string[]): Pick<NodeDescription, 'ClearKeys'> {
  return folders.length > 0 ? { ClearKeys: someOf(folders, 3) } : {}
}
