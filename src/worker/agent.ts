// The worker: holds a session with the leader, turns assignments into containers through the task manager, and reports statuses. Containers
// keep running while no manager can be reached. A restart of the worker does not touch healthy containers.

import { setMaxListeners } from 'node:events'
import type { Duplex } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { bindSources, type DigestFolder, isSystemPath, MAX_BIND_SOURCES } from '../api/bind-sources.ts'
import type { DataPlaneProblem } from '../api/data-plane.ts'
import { DEFAULT_DATA_PATH_PORT } from '../api/defaults.ts'
import type { AttachmentRequest, ImageRequest, ManagerMessage } from '../api/dispatcher.ts'
import { LEVELS } from '../api/feature-levels.ts'
import { copyName } from '../api/images/copy-name.ts'
import type { ManagerAddress } from '../api/manager-address.ts'
import { completeRanges } from '../api/node-ranges.ts'
import { isAttachment, isStoppedAttachment } from '../api/object-facts.ts'
import type { Network, Task, TaskStatus } from '../api/objects.ts'
import type { NodeStatusJson } from '../api/observe/own-restarts.ts'
import type { Holdings } from '../api/resumption.ts'
import { type BindSourceStates, compareTaskStates, type NodeDescription } from '../api/spec.ts'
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
import type { ContainerWatcher, Executor, ObservedContainer } from './executor.ts'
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
import { reportClone, requireNotCloned } from './session/clone-checks.ts'
import { LeaderContact } from './session/leader-contact.ts'
import { ManagerPicker } from './session/manager-picker.ts'
import type { AgentMessage, SessionOptions, Welcome } from './session/session.ts'
import { type ManagerSession, SessionKeeper } from './session/session-keeper.ts'
import { StatusSender } from './session/status-sender.ts'
import { PlannedStop, type WitnessHost } from './shutdown/planned-stop.ts'
import { FolderRecords } from './storage/folder-records.ts'
import { ResumeRecords } from './storage/resume-records.ts'
import { type SealedFiles, SealedStore } from './storage/sealed-store.ts'
import { StorageWriter } from './storage/storage-writer.ts'
import type { WorkerState, WorkerStorage } from './storage/worker-storage.ts'
import type { NodeImages } from './streams/serve-command.ts'
import { StreamServer } from './streams/stream-server.ts'
import { removeAllTasks, removeTaskFiles } from './tasks/cleanup.ts'
import { CopyDigests } from './tasks/copy-digests.ts'
import { EngineWatch } from './tasks/engine-watch.ts'
import { NodeDescriber } from './tasks/node-describer.ts'
import { TaskManager } from './tasks/task-manager.ts'
import type { AssignedTasks, UsageMonitor } from './usage/usage-monitor.ts'
import { describeComposeWriters } from './volumes/compose-writers.ts'
import type { NodeVolumes } from './volumes/node-volumes.ts'

export type ClusterMessage = Extract<ManagerMessage, { kind: 'cluster' }>

export interface AgentOptions {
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
  /** tells what this node has at the paths that services bind; undefined if the node cannot tell */
  readonly lookAtSources?: (paths: readonly string[]) => Promise<BindSourceStates>
  /** returns the node's `LargeFolders`, as `digestSources` has last found them */
  readonly largeFolders?: () => Readonly<Record<string, string>>
  /** returns the node's `BindContents`; undefined if the node cannot tell */
  readonly digestSources?: (
    read: readonly string[],
    unread: readonly string[],
  ) => Promise<Readonly<Record<string, string>>>
  /** undefined if the node cannot tell a database's folder from an outdated copy */
  readonly digestFolder?: DigestFolder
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
  /** holds what the node needs to resume its tasks after a boot without a leader; undefined if the node never does */
  readonly sealedFiles?: SealedFiles | undefined
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** managers to try first, before those in the worker's storage */
  readonly managers: readonly ManagerAddress[]
  /** address at which other nodes reach this node; empty: managers use the connection's source address */
  readonly address: string
  readonly dataPathAddress: string
  /** Reads `Node.privateRanges`. The data plane's report comes too late for a network that is created right after a join. */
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

/** The parts that exist only while the worker runs. */
interface Running {
  readonly scope: Scope
  readonly tasks: TaskManager
  readonly receiver: AssignmentReceiver
  readonly streams: StreamServer
}

/** Bucket limits of the heartbeat latency histogram. One is at 200 ms, because other traffic may delay a heartbeat by that much. */
const HEARTBEAT_BUCKETS_MS = [1, 2.5, 5, 10, 25, 50, 100, 200, 500, 1000, 2500, 5000]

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
  readonly #folderRecords: FolderRecords
  readonly #copies: CopyDigests | undefined
  readonly #contact: LeaderContact
  readonly #sessions: SessionKeeper
  readonly #attachments: Attachments
  readonly #images = new ImageRequests()
  readonly #reporter: DataPlaneReporter
  #privateRanges: readonly string[] | undefined
  readonly #stop: PlannedStop
  #previousSessionId = ''
  /** the bind sources on which the leader wants reports */
  #watchedSources: readonly string[] = []
  #comparedSources: readonly string[] = []
  #soughtFolders: readonly string[] = []
  /**
   * True if the node's description changed while there was no session. The description is then sent after the next `welcome`, because that
   * session's `hello` may have been sent before the change.
   */
  #hasUnsentDescription = false
  /** whether the manager of the last session is new enough to support data planes */
  #managerKnowsDataPlane = false
  /** the task manager; undefined while the worker does not run */
  #tasks: TaskManager | undefined
  #proxies: ProxyKeeper | undefined
  #link: DataPlaneLink | undefined
  #prefetcher: ImagePrefetcher | undefined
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
    this.#folderRecords = new FolderRecords(this.#writer, () => this.#describer.changed())
    this.#copies = options.digestFolder && new CopyDigests(options.digestFolder, () => this.#describer.changed())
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
      const current = this.#managerKnowsDataPlane ? this.#sessions.current : undefined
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
      onChange: () => this.#sendDescription(),
      facts: () => ({ ...this.#engine.facts, ...this.#folderRecords.facts, ...this.#copies?.facts }),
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
    // Also without a session since the start: an exit that a shutdown causes must not end a task that is to be resumed.
    if (this.#sealed.isOn) this.#tasks.hold()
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
    const { digestFolder } = this.#options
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
      folders: digestFolder && { records: this.#folderRecords, digestFolder },
      resolve: (task) => this.#resolve(task),
      onStatus: (task, status, unhealthy) => this.#onStatus(task, status, unhealthy),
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
      sendsRecords: () => this.#managerKnowsDataPlane,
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
      proxies,
      usage,
      logs: this.#options.logs,
      localApi,
      volumes,
      images: this.#options.images,
      backups: this.#options.backups,
      links: this.#options.peerSockets && new NodeLinks(this.#options.peerSockets, clock),
      clock,
      log,
    })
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
      scope.spawn('engine', (signal) => executor.watch(this.#watcher(tasks), signal))
      scope.spawn('engine watch', (signal) => this.#engine.run(tasks, signal))
      scope.spawn('session', (signal) => this.#runSessions({ scope, tasks, receiver, streams }, signal))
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
      this.#copies?.close()
      await tasks.close()
      storage.giveUp?.()
      writing.abort()
      await scope.close('the agent stops')
      await written.catch(() => {}) // `scope.wait()` has already thrown this error
      await this.#sealed.close()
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
    this.#previousSessionId = known.sessionId
    this.#engine.restore(known.engine)
    this.#folderRecords.restore(known)
    for (const task of this.#assignments.tasks())
      if (!isAttachment(task)) tasks.assign(task, known.statuses.get(task.id))
  }

  #assigned(tasks: TaskManager): ReturnType<AssignedTasks> {
    return this.#assignments.tasks().map((task) => {
      const { state } = tasks.status(task.id) ?? task.status
      return { task, state, container: tasks.container(task.id) }
    })
  }

  #resolve(task: Task) {
    const { description } = this.#describer
    return description && this.#assignments.resolve(task, { id: this.#options.nodeId, description })
  }

  #watcher(tasks: TaskManager): ContainerWatcher {
    const { logs } = this.#options
    return {
      onList: (containers, withSteps) => {
        this.#engine.onList()
        logs?.onList(
          containers.map((container) => this.#forLogs(container)),
          (taskId) => this.#assignments.task(taskId),
        )
        tasks.onList(containers, withSteps)
        this.#proxies?.poke()
        this.#options.usage?.poke()
        // The engine may have restarted as another version or with other plugins.
        this.#describer.refresh()
      },
      onChange: (container) => {
        logs?.onChange(this.#forLogs(container), this.#assignments.task(container.taskId))
        tasks.onChange(container)
      },
      onGone: (container) => {
        logs?.onGone(container)
        tasks.onGone(container)
      },
      onLost: (error, loss) => {
        tasks.onLost()
        this.#engine.onLost(error, loss)
      },
      mayRestart: (taskId) => tasks.mayRestart(taskId),
    }
  }

  /** The log keeper copies a log only once, so hide a container's exit from it while a restart may follow. */
  #forLogs(container: ObservedContainer): ObservedContainer {
    const mayGoOn = container.state === 'exited' && this.#tasks?.mayRestart(container.taskId)
    return mayGoOn ? { ...container, state: 'running' } : container
  }

  #onStatus(task: Task, status: TaskStatus, unhealthy: boolean): void {
    const changes = [{ kind: 'status', taskId: task.id, known: { status, unhealthy } }] as const
    // After a power cut, only the stored status tells whether a task was running.
    if (this.#sealed.isOn && compareTaskStates(status.state, 'running') >= 0) this.#writer.addDurable(changes, () => {})
    else this.#writer.add(changes)
    if (task.httpRole === 'proxy') this.#proxies?.poke()
    if (status.state === 'starting' || status.restartPhase === 'starting') this.#options.usage?.poke()
    // The watcher gets no events for containers that this process creates and starts, so the log keeper is told here.
    const container = this.#tasks?.container(task.id)
    if (container) this.#options.logs?.onChange(this.#forLogs(container), task)
    this.#statuses.add(task.id, status)
    this.#link?.statusChanged(task, status)
  }

  async #runSessions(running: Running, signal: AbortSignal): Promise<void> {
    await this.#describer.first(signal)
    running.tasks.pokeAll()
    if (this.#options.privateRanges) this.#privateRanges = await this.#options.privateRanges()
    running.scope.spawn('describe', (inner) => this.#describer.follow(inner))
    await this.#sessions.run(
      {
        onConnected: () => this.#hello(running.receiver.beginSession()),
        onWelcome: (welcome, from) => this.#onWelcome(welcome, from, running),
        onMessage: (message, from) => this.#onMessage(message, from, running),
        onStopping: () => this.#statuses.flushAll(),
        onEnded: () => {
          this.#attachments.sessionEnded()
          this.#images.sessionEnded()
          this.#prefetcher?.set([])
          this.#statuses.sessionEnded()
          running.tasks.sessionEnded()
        },
      },
      signal,
    )
  }

  #hello(holdings: Holdings): ReturnType<SessionOptions['hello']> {
    const { address, dataPathAddress, featureLevel } = this.#options
    const dataPath = this.#reporter.takeForHello()
    return {
      kind: 'hello',
      description: this.#describer.description ?? {},
      address,
      dataPathAddress,
      ...(this.#privateRanges && { privateRanges: this.#privateRanges }),
      previousSessionId: this.#previousSessionId,
      featureLevel,
      ...(dataPath && { dataPath }),
      awaitsWithdrawals: true,
      takesRows: true,
      holdings,
      mayWait: holdings.digests.length > 0 && !this.#assignments.hasFencedTask(),
    }
  }

  #onWelcome(welcome: Welcome, { session, manager, via }: ManagerSession, { tasks }: Running): void {
    tasks.sessionBegan(welcome)
    this.#stop.sessionBegan(welcome, session)
    this.#managerKnowsDataPlane = (welcome.featureLevel ?? 1) >= LEVELS.dataPlane
    if (this.#managerKnowsDataPlane) this.#attachments.sessionBegan((message) => session.send(message))
    this.#images.sessionBegan((message) => session.send(message), welcome.featureLevel ?? 1)
    this.#previousSessionId = welcome.sessionId
    this.#picker.connected(welcome.nodes, welcome.heartbeatMs)
    this.#picker.update(welcome.managers)
    this.#writer.add([
      { kind: 'session', sessionId: welcome.sessionId },
      { kind: 'managers', managers: this.#picker.managers },
    ])
    this.#folderRecords.sessionBegan(welcome.sessionId)
    this.#options.log.info(
      { manager: manager.address, ...(via && { via: via.address }), sessionId: welcome.sessionId },
      'session established',
    )
    this.#resumeRecords.sessionBegan(this.#describer.description?.BindSources)
    this.#reporter.flush()
    if (this.#hasUnsentDescription) this.#sendDescription(session)
    this.#statuses.sessionBegan((message) => session.send(message))
  }

  async #describeSources(): Promise<Pick<NodeDescription, 'BindSources' | 'BindContents' | 'LargeFolders'>> {
    const { lookAtSources, digestSources, largeFolders } = this.#options
    if (!lookAtSources) return {}
    const BindSources = await lookAtSources(this.#bindSources())
    const local = Object.keys(BindSources).filter((path) => BindSources[path] === 'local')
    this.#tasks?.refreshFolders()
    this.#copies?.lookAt(local.filter((path) => this.#soughtFolders.includes(path)))
    const BindContents = await digestSources?.(
      local.filter((path) => this.#comparedSources.includes(path)),
      local.filter((path) => !this.#comparedSources.includes(path) && !isSystemPath(path)),
    )
    return {
      BindSources,
      ...(BindContents && Object.keys(BindContents).length > 0 && { BindContents }),
      ...(largeFolders && Object.keys(BindSources).length > 0 && { LargeFolders: largeFolders() }),
    }
  }

  /** The paths of this node's tasks count too, because the leader's list has no path that comes from a template. */
  #bindSources(): readonly string[] {
    const own = this.#assignments.tasks().flatMap(bindSources)
    return [...new Set([...this.#watchedSources, ...own.map(({ path }) => path).sort()])].slice(0, MAX_BIND_SOURCES)
  }

  #watchSources({ bindSources: paths = [], comparedSources = [], soughtFolders = [] }: ClusterMessage): void {
    const before = [this.#watchedSources, this.#comparedSources, this.#soughtFolders]
    if (isDeepStrictEqual(before, [paths, comparedSources, soughtFolders])) return
    this.#watchedSources = paths
    this.#comparedSources = comparedSources
    this.#soughtFolders = soughtFolders
    this.#describer.refresh()
  }

  #sendDescription(session = this.#sessions.current?.session): void {
    this.#hasUnsentDescription = session === undefined
    if (session) this.#resumeRecords.setSources(this.#describer.description?.BindSources)
    session?.send({ kind: 'describe', description: this.#describer.description ?? {} })
  }

  #onMessage(message: AgentMessage, { session, ...leader }: ManagerSession, running: Running): void {
    switch (message.kind) {
      case 'assignments':
        running.receiver.receive(message, session)
        if (!message.quiet) this.#proxies?.poke()
        return
      case 'status-ack':
        for (const { taskId, status } of this.#statuses.acknowledged(message.sequence))
          running.tasks.acknowledged(taskId, status)
        return
      case 'attachment':
        this.#attachments.answered(message.requestId, message.answer)
        return
      case 'image':
        this.#images.answered(message.taskId, message.problem)
        return
      case 'next-images':
        this.#prefetcher?.set(message.images)
        return
      case 'sites':
        this.#proxies?.accept(message)
        return
      case 'withdrawn':
        running.tasks.withdrawn(message.taskIds)
        return
      case 'bypassed':
        this.#stop.bypassed(message.taskIds)
        return
      case 'cluster':
        this.#resumeRecords.setLabel(message.resumes === true, message.unresumedServices ?? [])
        this.#proxies?.poke()
        this.#link?.setSettings({
          dataPathPort: message.dataPathPort ?? DEFAULT_DATA_PATH_PORT,
          ranges: completeRanges(message.nodeRanges),
          resumes: this.#sealed.isOn,
        })
        this.#picker.update(message.managers)
        this.#writer.add([{ kind: 'managers', managers: this.#picker.managers }])
        this.#watchSources(message)
        this.#options.onClusterChange(message)
        return
      case 'open-stream':
        // A volume command is aborted when its session ends, because the next leader sends its own commands.
        running.scope.spawn('stream', (signal) =>
          running.streams.serve(message, leader, message.request.kind === 'volume' ? session.signal : signal),
        )
        return
    }
  }
}
