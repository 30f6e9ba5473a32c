// The worker: builds its parts, starts and stops them in order, and is what the rest of swarmd calls. The parts keep a session with the
// leader, turn assignments into containers, and report statuses. Containers keep running while no manager can be reached. A restart of the
// worker does not touch healthy containers.

import { setMaxListeners } from 'node:events'
import type { Duplex } from 'node:stream'
import { copyName } from '../api/images/copy-name.ts'
import type { AttachmentRequest, ImageRequest, ManagerMessage } from '../api/messages/dispatcher.ts'
import type { DataPlaneProblem } from '../api/networks/data-plane.ts'
import type { ManagerAddress } from '../api/networks/manager-address.ts'
import { isAttachment, isStoppedAttachment } from '../api/object-facts.ts'
import type { Network, Task } from '../api/objects.ts'
import type { NodeStatusJson } from '../api/observe/own-restarts.ts'
import type { NodeDescription } from '../api/spec.ts'
import { poll } from '../lib/async/poll.ts'
import { Scope, untilAborted } from '../lib/async/scope.ts'
import { Histogram } from '../lib/collections/histogram.ts'
import type { Log } from '../lib/log.ts'
import type { Dialer } from '../lib/net/connection.ts'
import type { PeerSockets } from '../lib/net/peer-sockets.ts'
import type { Random } from '../lib/random.ts'
import { AwakeClock, LOOKS } from '../lib/time/awake-clock.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { DataPlane } from '../overlay/control/client.ts'
import type { DesiredState } from '../overlay/records/desired-state.ts'
import { AssignmentReceiver } from './assignments/assignment-receiver.ts'
import { type AssignedObject, AssignmentSet } from './assignments/assignment-set.ts'
import type { NodeBackups } from './backups/node-backups.ts'
import type { DiskAccess } from './disks/disk-access.ts'
import { FolderDisks } from './disks/folder-disks.ts'
import type { Executor } from './executor.ts'
import { ImagePrefetcher } from './images/image-prefetcher.ts'
import { ImageRequests } from './images/image-requests.ts'
import { NodeLinks } from './links/node-links.ts'
import type { LogKeeper } from './logs/log-keeper.ts'
import { type Attached, Attachments } from './network/attachments.ts'
import { DataPlaneLink } from './network/data-plane-link.ts'
import { DataPlaneReporter } from './network/data-plane-reporter.ts'
import { ProxyKeeper } from './proxy/proxy-keeper.ts'
import { RequestCounter } from './proxy/request-counter.ts'
import { StoredSites } from './proxy/stored-sites.ts'
import { type MessageRecipients, routeMessage } from './route-message.ts'
import { reportClone, requireNotCloned } from './session/clone-checks.ts'
import { LeaderContact } from './session/leader-contact.ts'
import { ManagerPicker } from './session/manager-picker.ts'
import { SessionKeeper } from './session/session-keeper.ts'
import { StatusSender } from './session/status-sender.ts'
import { SessionLifecycle } from './session-lifecycle.ts'
import { PlannedStop, type WitnessHost } from './shutdown/planned-stop.ts'
import { ResumeRecords } from './storage/resume-records.ts'
import { type SealedFiles, SealedStore } from './storage/sealed-store.ts'
import { StorageWriter } from './storage/storage-writer.ts'
import type { WorkerState, WorkerStorage } from './storage/worker-storage.ts'
import type { NodeImages } from './streams/serve-command.ts'
import { StreamServer } from './streams/stream-server.ts'
import { TaskEvents } from './task-events.ts'
import { removeAllTasks, removeTaskFiles } from './tasks/cleanup.ts'
import { EngineWatch } from './tasks/engine-watch.ts'
import { NodeDescriber } from './tasks/node-describer.ts'
import { SourceDescriber, type SourceReaders } from './tasks/source-describer.ts'
import { TaskManager } from './tasks/task-manager.ts'
import type { AssignedTasks, UsageMonitor } from './usage/usage-monitor.ts'
import { describeComposeWriters } from './volumes/compose-writers.ts'
import type { NodeVolumes } from './volumes/node-volumes.ts'

export type ClusterMessage = Extract<ManagerMessage, { kind: 'cluster' }>

export interface AgentOptions extends SourceReaders {
  readonly nodeId: string
  readonly dialer: Dialer
  readonly executor: Executor
  /** the data plane of this machine, which outlives the worker; undefined if the node has none */
  readonly dataPlane?: DataPlane
  /** executes the leader's commands about volumes; undefined if the node does not support them */
  readonly volumes?: NodeVolumes
  /** executes the leader's commands about images; undefined if the node does not support them */
  readonly images?: NodeImages
  /** executes the leader's commands about a restic repository; undefined if the node does not support them */
  readonly backups?: NodeBackups
  /** sockets for direct connections to other nodes; undefined: all transfers of this node pass through the leader */
  readonly peerSockets?: PeerSockets | undefined
  /** Measures what the tasks use, such as CPU and memory. The agent runs it. undefined if the node measures no usage. */
  readonly usage?: UsageMonitor
  /** Keeps the logs of ended tasks; undefined if the node keeps none. The agent passes container events to it, but does not run it. */
  readonly logs?: LogKeeper
  /**
   * Starts the witness: a process that reports on this node's containers to the leader after a planned stop of swarmd. If undefined,
   * managers wait a minute for this node to return.
   */
  readonly witness?: WitnessHost
  /** The agent's `run` opens and closes this storage. */
  readonly storage: WorkerStorage
  /** stores what the node needs to resume its tasks after a boot without a leader; undefined if the node never does */
  readonly sealedFiles?: SealedFiles | undefined
  /** undefined if the node cannot tell an emptied folder from one whose disk is missing */
  readonly disks?: DiskAccess | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** managers to try first, before those in the worker's storage */
  readonly managers: readonly ManagerAddress[]
  /** address at which other nodes reach this node; empty: managers use the connection's source address */
  readonly address: string
  readonly dataPathAddress: string
  /**
   * Reads `Node.privateRanges` for the `hello`. The leader must know them from the join on: the data plane's report comes later, and a
   * network that is created in between could get a subnet that this machine uses already.
   */
  readonly privateRanges?: () => Promise<readonly string[]>
  readonly featureLevel: number
  /** Returns the node's description: the engine's own, with labels, generic resources and certificates added. */
  readonly describe: (engine: NodeDescription) => NodeDescription
  /**
   * Returns the ids of attachments whose plain container (`docker run --network`) exists, running or not. The worker releases all other
   * attachments. If this option is not given, the worker never looks for unused attachments.
   */
  readonly attachmentsInUse?: () => Promise<ReadonlySet<string>>
  /** Called when a new session has delivered the complete assignments. */
  readonly onAssigned?: () => void
  /** connects to this node's own Docker API, so that managers can use it; undefined if there is none */
  readonly localApi?: () => Promise<Duplex>
  /** Called when the list of managers, or this node's role, availability or labels have changed. The new list is already stored. */
  readonly onClusterChange: (message: ClusterMessage) => void
}

export interface AgentRun {
  readonly signal: AbortSignal
  /** Starts this node's manager. The agent calls it once it has checked that no other machine runs with this node's identity. */
  readonly startManager?: (() => void) | undefined
}

/** Bucket limits of the heartbeat latency histogram. One is at 200 ms, because other traffic may delay a heartbeat by that much. */
const HEARTBEAT_BUCKETS_MS = [1, 2.5, 5, 10, 25, 50, 100, 200, 500, 1000, 2500, 5000]
const FIRST_REPORT = { everyMs: 20, withinMs: 2000 } as const

export class Agent {
  readonly #options: AgentOptions
  readonly #assignments = new AssignmentSet()
  readonly #statuses: StatusSender
  readonly #engine: EngineWatch
  readonly #describer: NodeDescriber
  readonly #picker: ManagerPicker
  readonly #writer: StorageWriter
  readonly #sealed: SealedStore
  readonly #resumeRecords: ResumeRecords
  readonly #disks: FolderDisks | undefined
  readonly #sources: SourceDescriber
  readonly #contact: LeaderContact
  readonly #sessions: SessionKeeper
  readonly #attachments: Attachments
  readonly #images = new ImageRequests()
  readonly #reporter: DataPlaneReporter
  readonly #stop: PlannedStop
  /** the task manager; undefined while the worker does not run */
  #tasks: TaskManager | undefined
  #proxies: ProxyKeeper | undefined
  #link: DataPlaneLink | undefined
  #prefetcher: ImagePrefetcher | undefined
  #lifecycle: SessionLifecycle | undefined
  /** Counts the proxy's requests. The agent does not call its `run`, so the agent's owner must. */
  readonly requests: RequestCounter
  /** Time from sending a heartbeat to its answer. It shows delays of the manager, the network and this node. */
  readonly heartbeats = new Histogram(HEARTBEAT_BUCKETS_MS)

  constructor(given: AgentOptions) {
    const options = { ...given, clock: AwakeClock.of(given.clock, LOOKS.relaxed) }
    this.#options = options
    this.#picker = new ManagerPicker({ random: options.random, managers: options.managers })
    this.#contact = new LeaderContact(options.clock)
    this.#writer = new StorageWriter(options.storage)
    this.#sealed = new SealedStore(options)
    this.#resumeRecords = new ResumeRecords(this.#sealed, this.#assignments)
    this.#disks =
      options.disks && new FolderDisks({ ...options, access: options.disks, onChange: () => this.#describer.refresh() })
    this.#sources = new SourceDescriber({ ...options, tasks: () => this.#assignments.tasks() })
    this.#attachments = new Attachments(options)
    this.#statuses = new StatusSender(options.clock)
    this.#stop = new PlannedStop(options)
    this.#sessions = new SessionKeeper({
      ...options,
      picker: this.#picker,
      contact: this.#contact,
      goodbye: () => this.#stop.goodbye(),
      isFenced: () => this.#assignments.hasFencedTask(),
      onHeartbeat: (latencyMs) => this.heartbeats.observe(latencyMs),
    })
    this.#reporter = new DataPlaneReporter((report) => {
      const { current } = this.#sessions
      current?.session.send({ kind: 'data-path', report })
      return current !== undefined
    })
    this.#engine = new EngineWatch({
      ...options,
      ask: async () => ({
        ...(await options.executor.describe()),
        ...(await describeComposeWriters(
          this.tasks(),
          async () => (await options.executor.composeContainers?.()) ?? [],
        )),
        ...(options.volumes && { VolumeProblem: await options.volumes.problem() }),
        ...(options.backups && { ResticProblem: await options.backups.problem() }),
      }),
      hasAttachments: () => !this.attachments().every(isStoppedAttachment),
      onChange: () => this.#describer.changed(),
      store: (description) => this.#writer.add([{ kind: 'engine', description }]),
      onDoubt: () => this.#describer.refresh(),
    })
    this.#describer = new NodeDescriber({
      ...options,
      describe: async () => ({
        ...options.describe(await this.#engine.describe()),
        ...(this.#proxies?.report && { Proxy: this.#proxies.report }),
        ...(await this.#describeSources()),
      }),
      onChange: () => this.#lifecycle?.sendDescription(),
      facts: () => this.#engine.facts,
    })
    const runs = ({ id, httpRole }: Task): boolean =>
      httpRole === 'proxy' && this.#tasks?.container(id)?.state === 'running'
    this.requests = new RequestCounter({
      running: () => this.#assignments.tasks().flatMap((task) => (runs(task) ? [task.id] : [])),
      folderOf: async (taskId) => {
        const container = this.#tasks?.container(taskId)
        return container && options.executor.accessLogFolder?.(container)
      },
      sites: () => this.#proxies?.sites ?? [],
      clock: options.clock,
      log: options.log,
    })
  }

  /** The manager that has accepted the current session, or the follower that relays it. */
  get connectedTo(): ManagerAddress | undefined {
    const { current } = this.#sessions
    return current?.via ?? current?.manager
  }

  /** The manager that has accepted the current session. */
  get leader(): ManagerAddress | undefined {
    return this.#sessions.current?.manager
  }

  /** See `SessionKeeper.oldLeader`. */
  get oldLeader(): string | undefined {
    return this.#sessions.oldLeader
  }

  get managers(): readonly ManagerAddress[] {
    return this.#picker.managers
  }

  /** Makes the worker dial the manager at this address next. If that fails, the worker dials the known managers again. */
  tryManager(address: string): void {
    this.#picker.redirected({ nodeId: '', address })
  }

  /** Reads the engine's description again, calls `describe`, and reports any change to the managers. */
  refreshDescription(): void {
    this.#describer.refresh()
  }

  /**
   * Attaches a plain container (`docker run --network`) to an attachable network. The attachment survives restarts of
   * all processes. It ends with `detach`, or when `attachmentsInUse` does not return it any more.
   * @throws {CodedError} NO_MANAGER (retryable); NO_SUCH_OBJECT, PERMISSION_DENIED, INVALID_PARAMETER, NO_ADDRESS with
   *   Docker's texts
   */
  attach(request: AttachmentRequest): Promise<Attached> {
    return this.#attachments.attach(request)
  }

  /** Releases an attachment. Also succeeds if the attachment does not exist. @throws {CodedError} NO_MANAGER (retryable) */
  detach(attachmentId: string): Promise<void> {
    return this.#attachments.detach(attachmentId)
  }

  /** Gets a task's image from another node. See `ImageRequests.ask`. */
  imageFromPeer(request: ImageRequest, signal: AbortSignal): Promise<string> {
    return this.#images.ask(request, signal)
  }

  /** This node's tasks, including ended ones. */
  tasks(): readonly Task[] {
    return this.#assignments.tasks()
  }

  nodeStatus(): NodeStatusJson {
    return this.#tasks?.nodeStatus() ?? { Tasks: [] }
  }

  /** This node's tasks, with their secrets, configs, networks and registry logins. */
  objects(): readonly AssignedObject[] {
    return this.#assignments.objects()
  }

  /** All names under which the engine may have the images of this node's tasks, including ended tasks and pending updates. */
  taskImages(): readonly string[] {
    const ofTasks = this.tasks().map(({ serviceId, spec }) => ({ serviceId, image: spec.ContainerSpec?.Image }))
    return [...ofTasks, ...(this.#prefetcher?.commands ?? [])].flatMap(({ serviceId, image }) =>
      image === undefined ? [] : [image, copyName(serviceId, image)],
    )
  }

  /** The data plane records that the managers have sent to this node. */
  records(): DesiredState | undefined {
    return this.#link?.records
  }

  /** Attachments of this node's plain containers (`docker run --network`). */
  attachments(): readonly Task[] {
    return this.#assignments.tasks().filter(isAttachment)
  }

  /** The networks to which this node's plain containers are attached, by id. */
  attachedNetworks(): ReadonlyMap<string, Network> {
    const ids = this.attachments().flatMap((task) => task.attachments.map(({ networkId }) => networkId))
    const found = ids.map((id) => this.#assignments.get({ kind: 'network', id }))
    return new Map(found.flatMap((one) => (one?.kind === 'network' ? [[one.network.id, one.network]] : [])))
  }

  /** Sets the problems of this node's network that only swarmd knows. Managers get these problems with the data plane's report. */
  setOwnProblems(problems: readonly DataPlaneProblem[]): void {
    this.#reporter.setOwnProblems(problems)
  }

  /** Call this before the worker stops for good, so that managers do not wait for the worker to return. */
  announceLeave(): void {
    this.#stop.announceLeave()
  }

  /**
   * Prepares a planned stop of the worker: moves traffic away from this node's tasks, because the machine may be shutting down. Call it
   * before the stop. It takes a few seconds at most.
   */
  depart(): Promise<void> {
    if (!this.#tasks) return Promise.resolve()
    // The machine's shutdown stops the containers. If the worker recorded those exits, the tasks would have ended, and the node would not
    // resume them after the boot. So it stops recording here, even if it has had no session since its start.
    if (this.#sealed.isOn) this.#tasks.halt()
    const { current } = this.#sessions
    return this.#stop.depart({ taskManager: this.#tasks, tasks: this.tasks(), managers: this.managers, current })
  }

  /**
   * Runs until `signal` aborts, then sends the last statuses and a goodbye. Containers keep running.
   * @throws {CodedError} NODE_REMOVED if the cluster has removed this node; NODE_CLONED if another machine is this node;
   *   WORKER_STORAGE_LOCKED, WORKER_STORAGE_FAILED, WORKER_STORAGE_UNKNOWN_FORMAT
   */
  async run(options: AgentRun): Promise<void> {
    const { nodeId, storage, executor, dataPlane, volumes, usage, dialer, localApi, clock, random, log } = this.#options
    await this.#disks?.open()
    const known = await storage.open()
    await this.#sealed.open()
    const scope = new Scope(options.signal)
    setMaxListeners(0, scope.signal) // 0 means no limit: every stream and every waiting step adds a listener
    const tasks: TaskManager = new TaskManager({
      executor,
      clock,
      random,
      log,
      dataPlane,
      volumes,
      contact: this.#contact,
      bindSources: () => this.#describer.description?.BindSources,
      disks: this.#disks,
      resolve: (task) => this.#resolve(task),
      onStatus: (task, status, unhealthy) => events.onStatus(task, status, unhealthy),
      resumes: {
        records: this.#resumeRecords,
        resolve: (task) => {
          const { description } = this.#describer
          return description && this.#assignments.resolveWithoutLogin(task, { id: nodeId, description })
        },
        refusal: () => this.#sessions.refusal,
      },
      onEnded: () => this.#link?.released(),
      proxyReady: (taskId, signal) => proxies.configured(taskId, signal),
    })
    const runsProxy = ({ id, httpRole, desiredState }: Task): boolean =>
      httpRole === 'proxy' && desiredState === 'running' && tasks.container(id)?.state === 'running'
    const proxies: ProxyKeeper = new ProxyKeeper({
      running: () => this.#assignments.tasks().flatMap((task) => (runsProxy(task) ? [task.id] : [])),
      access: (taskId) => executor.proxyAccess?.(taskId),
      stored: new StoredSites({
        store: this.#sealed,
        tasks: () => this.#assignments.tasks(),
        isLeftOut: (task) => this.#resumeRecords.factsOf(task).label === 'left-out',
        hasLeader: () => this.#sessions.current !== undefined,
      }),
      onReport: () => this.#describer.refresh(),
      clock,
      log,
    })
    this.#proxies = proxies
    const link = new DataPlaneLink({
      nodeId,
      dataPlane,
      clock,
      log,
      onProgrammed: (sequence) => this.#sessions.current?.session.send({ kind: 'programmed', sequence }),
      occupancy: () => tasks.occupancy(),
    })
    this.#link = link
    this.#prefetcher = new ImagePrefetcher({
      executor,
      report: (taskId, report) => tasks.reportNextImage(taskId, report),
      scope,
      clock,
      log,
    })
    const receiver = new AssignmentReceiver({
      assignments: this.#assignments,
      tasks,
      link,
      statuses: this.#statuses,
      writer: this.#writer,
      resumeRecords: this.#resumeRecords,
      contact: this.#contact,
      log,
      onComplete: () => {
        scope.spawn('sweep', () => removeTaskFiles(this.#options, (id) => tasks.taskIds().has(id)))
        this.#options.onAssigned?.()
      },
    })
    const streams = new StreamServer({
      dialer,
      executor,
      dataPlane,
      tasks,
      usage,
      logs: this.#options.logs,
      localApi,
      volumes,
      disks: this.#disks,
      images: this.#options.images,
      backups: this.#options.backups,
      links: this.#options.peerSockets && new NodeLinks(this.#options.peerSockets, clock),
      clock,
      log,
    })
    const parts = {
      tasks,
      receiver,
      proxies,
      assignments: this.#assignments,
      statuses: this.#statuses,
      describer: this.#describer,
      writer: this.#writer,
      attachments: this.#attachments,
      images: this.#images,
      prefetcher: this.#prefetcher,
      stop: this.#stop,
    }
    const events: TaskEvents = new TaskEvents({
      ...parts,
      isRunning: () => this.#tasks !== undefined,
      engine: this.#engine,
      sealed: this.#sealed,
      link,
      usage,
      logs: this.#options.logs,
    })
    const recipients: MessageRecipients = { ...parts, streams, scope, onCluster: (message) => this.#onCluster(message) }
    const lifecycle: SessionLifecycle = new SessionLifecycle({
      ...parts,
      sessions: this.#sessions,
      onMessage: (message, from) => routeMessage(recipients, message, from),
      storedSessionId: known.sessionId,
      node: this.#options,
      privateRanges: this.#options.privateRanges,
      resumeRecords: this.#resumeRecords,
      firstReport: (signal) =>
        poll(
          this.#options.clock,
          { ...FIRST_REPORT, signal },
          () => !this.#options.dataPlane || this.#reporter.hasHeard,
        ),
      reporter: this.#reporter,
      picker: this.#picker,
      log,
    })
    this.#lifecycle = lifecycle
    const writing = new AbortController()
    const written = this.#writer.run(writing.signal)
    try {
      this.#restoreManagers(known)
      if (options.startManager) {
        const managers = known.managers.length > 0 ? known.managers : this.managers
        await requireNotCloned({ ...this.#options, managers }, scope.signal)
        if (scope.signal.aborted) return
        options.startManager()
      }
      this.#restore(known, tasks)
      this.#tasks = tasks
      scope.spawn('storage', () => written)
      scope.spawn('tasks', (signal) => tasks.run(signal))
      scope.spawn('proxies', (signal) => proxies.run(signal))
      scope.spawn('engine', (signal) => executor.watch(events.watcher(), signal))
      scope.spawn('engine watch', (signal) => this.#engine.run(tasks, signal))
      scope.spawn('session', (signal) => lifecycle.run(scope, signal))
      if (usage) scope.spawn('usage', (signal) => usage.run(() => this.#assigned(tasks), signal))
      const { attachmentsInUse } = this.#options
      if (attachmentsInUse)
        scope.spawn('attachments', (signal) =>
          this.#attachments.sweep({ held: () => this.attachments(), inUse: attachmentsInUse, signal }),
        )
      scope.spawn('data plane records', (signal) => link.run(signal))
      const statuses = () => this.tasks().map((task) => [task, tasks.status(task.id) ?? task.status] as const)
      if (this.#sealed.isOn) scope.spawn('saved data plane records', (signal) => link.takeOver(statuses, signal))
      if (dataPlane)
        scope.spawn('data plane', (signal) => dataPlane.watch((report) => this.#reporter.onReport(report), signal))
      await Promise.race([scope.wait(), untilAborted(options.signal)])
    } finally {
      this.#tasks = undefined
      this.#prefetcher.set([])
      this.#statuses.close()
      await tasks.close()
      storage.giveUp?.()
      writing.abort()
      await scope.close('the agent stops')
      await written.catch(() => {}) // `scope.wait()` has already thrown this error
      await this.#sealed.close()
      await this.#disks?.close()
      await storage.close()
    }
  }

  /**
   * Stops and removes all containers of this node's tasks. Call it after `run` has ended, when the node leaves the cluster. Resolves when
   * no container is left, or when `signal` aborts.
   */
  async removeContainers(options: { readonly signal: AbortSignal }): Promise<void> {
    await this.#sealed.wipe()
    await removeAllTasks(this.#options, options.signal)
  }

  /** Reports to the managers that this machine is a clone. Call it after `run` has thrown NODE_CLONED. Runs until `signal` aborts. */
  reportClone(signal: AbortSignal): Promise<void> {
    return reportClone({ ...this.#options, managers: this.managers }, this.#options.address, signal)
  }

  #restoreManagers(known: WorkerState): void {
    const given = this.#options.managers
    const remembered = known.managers.filter(({ address }) => !given.some((manager) => manager.address === address))
    this.#picker.update([...given, ...remembered])
  }

  #restore(known: WorkerState, tasks: TaskManager): void {
    this.#assignments.restore(this.#resumeRecords.withPayloads(known.assigned))
    this.#engine.restore(known.engine)
    for (const task of this.#assignments.tasks())
      if (!isAttachment(task)) tasks.assign(task, known.statuses.get(task.id))
  }

  #assigned(tasks: TaskManager): ReturnType<AssignedTasks> {
    return this.#assignments.tasks().map((task) => {
      const { state } = tasks.status(task.id) ?? task.status
      return { task, state, container: tasks.container(task.id) }
    })
  }

  async #describeSources(): Promise<NodeDescription> {
    const found = await this.#sources.describe()
    return this.#disks?.describe(found, this.tasks()) ?? found
  }

  #resolve(task: Task) {
    const { description } = this.#describer
    return description && this.#assignments.resolve(task, { id: this.#options.nodeId, description })
  }

  #onCluster(message: ClusterMessage): void {
    this.#resumeRecords.setLabel(message.resumes === true, message.unresumedServices ?? [])
    this.#disks?.setWaits(message.diskWaits)
    this.#proxies?.poke()
    this.#link?.setSettings({
      dataPathPort: message.dataPathPort,
      ranges: message.nodeRanges,
      resumes: this.#sealed.isOn,
    })
    this.#picker.update(message.managers)
    this.#writer.add([{ kind: 'managers', managers: this.#picker.managers }])
    if (this.#sources.watch(message)) this.#describer.refresh()
    this.#options.onClusterChange(message)
  }
}
