// Keeps the leader's sessions with all workers: registers each, hands its messages to the parts of this folder, and tells it what has
// changed in the store. Other managers only tell workers where the leader is (redirect.ts).

import { isDeepStrictEqual } from 'node:util'
import { SESSION_CLOSE, type StreamRequest, type WorkerMessage } from '../../api/messages/dispatcher.ts'
import type { Tunnel } from '../../api/messages/tunnel.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import type { Node } from '../../api/objects.ts'
import { runsNothing } from '../../api/observe/engine-outage.ts'
import { restMs, TIMES, timesAt } from '../../api/times.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Connection } from '../../lib/net/connection.ts'
import { AwakeClock } from '../../lib/time/awake-clock.ts'
import { formatTime, type Timer, untilMultipleMs } from '../../lib/time/clock.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { OWN_FEATURE_LEVEL } from '../store/own-level.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { Attachments } from './attachments.ts'
import { changedAssignments } from './changed-assignments.ts'
import { ClockWatch } from './clock-watch.ts'
import { CloneGuard } from './clone-guard.ts'
import { clusterMessage, concernsWorkers, KeptImages, managerAddresses } from './cluster-message.ts'
import { DataPlaneDispatch, withDataPath } from './data-plane-dispatch.ts'
import { Departures } from './departures.ts'
import { describedNode } from './described-node.ts'
import { DiskWaitServices } from './disk-wait-services.ts'
import { DriverSecrets } from './driver-secrets.ts'
import { type Goodbye, Handshakes, type Hello, hostOf, type SessionHost, type SessionMessage } from './handshakes.ts'
import { heartbeatPace } from './heartbeat-pace.ts'
import { restoredEncryption, withEncryptionWait } from './hello-encryption.ts'
import { type ImageCopier, ImageSupply } from './image-supply.ts'
import { Liveness } from './liveness.ts'
import { NextImageDispatch } from './next-image-dispatch.ts'
import { NodeWatch } from './node-watch.ts'
import { type NodeChange, NodeWrites } from './node-writes.ts'
import { SMALL_UP_TO } from './peer-directory.ts'
import { RefusedNodes } from './refused-nodes.ts'
import { ReturningWorkers } from './returning-workers.ts'
import type { SecretDrivers } from './secret-request.ts'
import { Session, type SessionStart } from './session.ts'
import type { SiteFeed, SiteFeedOptions } from './site-feed.ts'
import { storeStatuses } from './store-statuses.ts'
import { StreamBroker } from './stream-broker.ts'
import { UnresumedServices } from './unresumed-services.ts'
import { WatchedSources } from './watched-sources.ts'

type Heartbeat = Extract<WorkerMessage, { kind: 'heartbeat' }>

export interface DispatcherOptions extends LoopOptions {
  readonly siteFeed: (options: SiteFeedOptions) => SiteFeed
  /** Lists the images that a rollback of a release may need. */
  readonly imagesOfReleases: (view: StoreView) => readonly string[]
  /** The plugins that provide the values of secrets. undefined if this manager has none; tasks that need one are then rejected. */
  readonly secretDrivers?: SecretDrivers | undefined
  readonly copyImage?: ImageCopier | undefined
  /** The number of nodes up to which the cluster counts as small; SMALL_UP_TO by default. */
  readonly smallUpTo?: number | undefined
}

export class Dispatcher {
  /** Counts the sessions since this process started, by whether the worker had to be sent none, some or all of its assignments. */
  readonly starts: Record<SessionStart, number> = { nothing: 0, part: 0, all: 0 }
  readonly #view: StoreView
  readonly #options: DispatcherOptions
  readonly #clock: AwakeClock
  readonly #log: Log
  readonly #liveness: Liveness
  readonly #sessions = new Map<string, Session>()
  readonly #dataPlane: DataPlaneDispatch
  readonly #departures: Departures
  readonly #clones: CloneGuard
  readonly #sites: SiteFeed
  readonly #attachments: Attachments
  readonly #secrets: DriverSecrets
  readonly #streams: StreamBroker
  readonly #images: ImageSupply
  readonly #keptImages: KeptImages
  readonly #bindSources: WatchedSources
  readonly #unresumed: UnresumedServices
  readonly #diskWaits: DiskWaitServices
  readonly #nextImages: NextImageDispatch
  readonly #writes: NodeWrites
  readonly #watch: NodeWatch
  readonly clocks: ClockWatch
  readonly #handshakes: Handshakes
  readonly #returning: ReturningWorkers
  #scope: Scope | undefined

  constructor(given: DispatcherOptions) {
    const options = { ...given, clock: AwakeClock.of(given.clock) }
    this.#options = options
    this.#view = options.view
    this.#clock = options.clock
    this.#log = options.log
    this.#returning = new ReturningWorkers(options.clock)
    this.#writes = new NodeWrites(options)
    this.#liveness = new Liveness(() => this.heartbeatMs)
    this.#dataPlane = new DataPlaneDispatch({
      routePortsOf: (task) => this.#sites.routePortsOf(task),
      ...options,
      sessions: this.#sessions,
      heartbeatMs: () => this.heartbeatMs,
    })
    this.#departures = new Departures({
      ...options,
      sessions: this.#sessions,
      liveness: this.#liveness,
      dataPlane: this.#dataPlane,
      heartbeatMs: () => this.heartbeatMs,
      // A failed write needs no retry here: heartbeats and witness reports are repeated.
      write: (nodeId, change) => this.#write(nodeId, change, () => {}),
    })
    this.#clones = new CloneGuard({
      ...options,
      sessions: this.#sessions,
      liveness: this.#liveness,
      heartbeatMs: () => this.heartbeatMs,
      write: (nodeId, change) => void this.#write(nodeId, change, () => {}),
    })
    const refused = new RefusedNodes({
      ...options,
      sessions: this.#sessions,
      write: (nodeId, change) =>
        void this.#write(nodeId, change, () => this.#liveness.again(nodeId, this.#clock.nowMs())),
      onDown: (nodeId) => {
        this.#liveness.forget(nodeId)
        this.#dataPlane.gone(nodeId)
      },
    })
    this.#handshakes = new Handshakes({ ...options, refused, clones: this.#clones, departures: this.#departures })
    this.#watch = new NodeWatch({
      ...options,
      sessions: this.#sessions,
      liveness: this.#liveness,
      heartbeatMs: () => this.heartbeatMs,
      isLarge: () => this.#isLarge,
      smallUpTo: options.smallUpTo ?? SMALL_UP_TO,
      write: (...what) => void this.#write(...what),
      onDown: (nodeId) => {
        this.#sessions.delete(nodeId)
        this.#dataPlane.gone(nodeId)
      },
    })
    this.clocks = new ClockWatch({ ...options, write: (nodeId, change) => void this.#write(nodeId, change, () => {}) })
    this.#sites = options.siteFeed({ ...options, sessions: this.#sessions })
    this.#attachments = new Attachments(options)
    this.#secrets = new DriverSecrets({
      ...options,
      drivers: options.secretDrivers,
      came: (taskId) => this.#tell(this.#view.get('task', taskId)?.nodeId ?? '', taskId),
    })
    this.#streams = new StreamBroker(options)
    this.#images = new ImageSupply(options)
    this.#keptImages = new KeptImages(options.view, options.imagesOfReleases)
    this.#bindSources = new WatchedSources(options.view)
    this.#unresumed = new UnresumedServices(options.view)
    this.#diskWaits = new DiskWaitServices(options.view)
    this.#nextImages = new NextImageDispatch({ ...options, sessions: this.#sessions })
  }

  /** The cluster's heartbeat period, as `docker info` shows it. A node that is silent for this long is down. */
  get heartbeatMs(): number {
    const period = this.#view.cluster()?.spec.Dispatcher?.HeartbeatPeriod
    return period ? period / 1e6 : TIMES.defaultPeriodMs
  }

  get #isLarge(): boolean {
    return this.#view.count('node') > (this.#options.smallUpTo ?? SMALL_UP_TO)
  }

  /** Whether further workers should wait before they connect. */
  get isCrowded(): boolean {
    return this.#handshakes.isCrowded
  }

  /**
   * Whether the workers of a large cluster are still reconnecting after an election. The control loops then slow down, to leave time for
   * these workers.
   */
  get areReturning(): boolean {
    return this.#returning.areArriving
  }

  hasSession(nodeId: string): boolean {
    return this.#sessions.has(nodeId)
  }

  /** Serves workers until `signal` aborts, then closes all sessions, so that the workers look for the new leader. */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const scope = new Scope(signal)
    this.#scope = scope
    const unsubscribe = this.#options.subscribe((events) => this.#changed(events))
    let sweep: Timer | undefined
    const schedule = (): void => {
      const nowMs = this.#clock.nowMs()
      const dueInMs = Math.max(TIMES.sweepMs.least, Math.ceil(this.#liveness.firstDeadlineMs - nowMs))
      sweep = this.#clock.setTimer(Math.min(dueInMs, untilMultipleMs(nowMs, TIMES.sweepMs.most)), () => {
        this.#sweep()
        schedule()
      })
    }
    this.#secrets.begin(scope.signal)
    try {
      this.#watch.lead()
      this.clocks.lead()
      this.#dataPlane.lead()
      this.#keptImages.lead()
      this.#bindSources.lead()
      this.#unresumed.lead()
      this.#diskWaits.lead()
      this.#clones.lead()
      if (this.#isLarge) this.#returning.expect(this.#view.count('node'))
      schedule()
      await untilAborted(scope.signal)
      await scope.wait()
    } finally {
      sweep?.cancel()
      unsubscribe()
      this.#scope = undefined
      this.#clones.clear()
      const reason = 'this manager is no longer the leader'
      for (const session of this.#sessions.values()) session.close(SESSION_CLOSE.leadershipLost, reason)
      this.#handshakes.closeAll(reason)
      this.#sessions.clear()
      this.#returning.clear()
      this.#departures.clear()
      this.#dataPlane.clear()
      this.#sites.clear()
      this.#nextImages.clear()
      await this.#secrets.end()
      await scope.close()
    }
  }

  #sweep(): void {
    // Read the time before `#watch.look`, so that every node whose deadline is before `nowMs` has been handled when `nowMs` is used below.
    const nowMs = this.#clock.nowMs()
    this.#watch.look()
    this.clocks.look()
    this.#clones.sweep(nowMs)
    const areReturning = this.#returning.areWaiting || this.#liveness.areArriving(nowMs)
    this.#dataPlane.expire(nowMs, (nodeId) => areReturning || this.#liveness.isSpared(nodeId))
  }

  /**
   * Accepts a worker's connection for a session. The caller has checked the worker's certificate and node record.
   * @param first a message that the caller has already read from the connection
   */
  accept(connection: Connection, first?: Uint8Array): void {
    const nodeId = connection.peer?.nodeId
    const scope = this.#scope
    if (!nodeId || !scope) {
      connection.close(SESSION_CLOSE.leadershipLost, 'this manager is not the leader')
      return
    }
    const host: SessionHost = {
      isCurrent: (session) => scope === this.#scope && (!session || this.#sessions.get(nodeId) === session),
      prepare: ({ dataPath }) => {
        const transaction = restoredEncryption(this.#view, nodeId, dataPath)
        return transaction && this.#options.proposer.propose(transaction)
      },
      register: (hello) => this.#register(nodeId, connection, hello),
      receive: (session, message) => this.#receive(scope, session, message),
      ended: (session, goodbye) => this.#ended(session, goodbye),
    }
    this.#handshakes.accept(nodeId, connection, host, first)
  }

  #ended(session: Session, goodbye: Goodbye | undefined): void {
    const { nodeId } = session
    session.ended()
    if (this.#sessions.get(nodeId) !== session) return
    this.#sessions.delete(nodeId)
    if (!this.#view.get('node', nodeId)) return
    this.#liveness.closed(nodeId, this.#clock.nowMs(), goodbye?.graceMs)
    this.#dataPlane.ended(nodeId, goodbye?.graceMs)
    if (goodbye?.hasWitness) this.#departures.sessionEnded(nodeId)
  }

  /** Accepts a worker's connection to `/bulk`, which carries a node stream. */
  acceptStream(connection: Connection): void {
    this.#streams.accept(connection)
  }

  /**
   * Asks the node to open a node stream for `request`, and yields the data that it sends.
   * @throws {CodedError} NODE_UNREACHABLE if the node has no session; STREAM_TIMEOUT, STREAM_LOST, or the node's error
   */
  openStream(nodeId: string, request: StreamRequest, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const session = this.#reachable(nodeId)
    return this.#streams.open(nodeId, (streamId) => session.openStream(streamId, request), signal)
  }

  /**
   * On the leader: tells the node to open a stream to `manager`, which has asked for the stream.
   * @throws {CodedError} NODE_UNREACHABLE
   */
  requestStream(nodeId: string, streamId: string, request: StreamRequest, manager: ManagerAddress): void {
    this.#reachable(nodeId).openStream(streamId, request, manager)
  }

  /**
   * Opens a two-way stream to the node: by default to its Docker API, or for the purpose that `request` names.
   * @param ask asks the leader to tell the node to connect; undefined if this manager is the leader
   * @throws {CodedError} NODE_UNREACHABLE; STREAM_TIMEOUT; the error of `ask`
   */
  tunnel(
    nodeId: string,
    ask: ((streamId: string) => Promise<void>) | undefined,
    request: StreamRequest = { kind: 'tunnel' },
  ): Promise<Tunnel> {
    const askHere = async (streamId: string) => this.#reachable(nodeId).openStream(streamId, request)
    return this.#streams.tunnel(nodeId, ask ?? askHere)
  }

  #reachable(nodeId: string): Session {
    const session = this.#sessions.get(nodeId)
    if (!session) throw new CodedError('NODE_UNREACHABLE', `node ${nodeId} is not available`, { retryable: true })
    this.#returning.serveNow(session)
    return session
  }

  #register(nodeId: string, connection: Connection, hello: Hello): Session {
    const { clock, random } = this.#options
    const node = this.#view.get('node', nodeId)
    if (!node) {
      connection.close(SESSION_CLOSE.removed, 'the node is not part of the cluster')
      throw new CodedError('NODE_REMOVED', 'the node is not part of the cluster')
    }
    const before = this.#sessions.get(nodeId)
    before?.close(SESSION_CLOSE.replaced, 'the node opened another session')
    const session = new Session({
      id: random.id(),
      nodeId,
      // A closure would keep `hello` in memory for as long as the session lasts.
      onWithdrawn: this.#dataPlane.knows.bind(this.#dataPlane, nodeId),
      connection,
      view: this.#view,
      index: this.#dataPlane.index,
      pacer: this.#dataPlane.pacer,
      secrets: this.#secrets,
      clock,
    })
    this.#sessions.set(nodeId, session)
    // In a large cluster, the assignments of a returning worker may be sent later, but only if its node had no session before this one.
    // Stopping tasks wait for such a node until it has its assignments and confirms their withdrawal (withdrawals.ts). They do not wait
    // like that for a node that replaces its session, so after a delay that node could send connections to a task that has stopped.
    const wasMissing = !before && this.#liveness.isMissing(nodeId) && !node.awayUntil
    const isResumed = this.#isLarge && hello.mayWait === true && wasMissing
    this.#liveness.heard(nodeId, clock.nowMs())
    session.send({
      kind: 'welcome',
      sessionId: session.id,
      heartbeatMs: this.heartbeatMs,
      silenceMs: timesAt(this.heartbeatMs).downMs,
      managers: managerAddresses(this.#view),
      featureLevel: OWN_FEATURE_LEVEL,
      tellsWithdrawals: true,
      takesDepartures: true,
      takesStandbys: true,
      nodes: this.#view.count('node'),
    })
    this.#sendCluster(session, node)
    const serve = (): void => {
      if (this.#sessions.get(nodeId) === session)
        this.#serve(session, hello, hostOf(connection.remoteAddress), isResumed)
    }
    if (isResumed) this.#returning.add(session, serve)
    else serve()
    return session
  }

  /**
   * Sends the worker its assignments, and marks its node as ready.
   * @param isResumed true if the worker has only lost its leader, so that the node's `readySince` need not change
   */
  #serve(session: Session, hello: Hello, remoteHost: string, isResumed: boolean): void {
    const { nodeId } = session
    this.#dataPlane.begins(session)
    this.#sites.begins(session)
    this.starts[session.sendComplete(hello.holdings)]++
    this.#nextImages.begins(session)
    const address = hello.address || remoteHost
    const now = formatTime(this.#clock.wallMs())
    const registered = ({ awaitedUntil: _returned, awaitedMs: _waited, ...node }: Node): Node => ({
      ...withDataPath(this.#view, withLevel(node, hello.featureLevel), hello.dataPath),
      status: { state: 'ready', message: '', address },
      dataPathAddress: hello.dataPathAddress,
      ...(hello.privateRanges && { privateRanges: hello.privateRanges }),
      downSince: runsNothing(hello.description) ? node.downSince : '',
      ...(node.downSince && { lastDownSince: node.downSince }),
      readySince: (isResumed && node.status.state === 'ready' && node.readySince) || now,
    })
    void this.#write(nodeId, (node) =>
      describedNode(withEncryptionWait(this.#view, registered(node), now), hello.description, now),
    )
    this.#log.info({ nodeId, sessionId: session.id, address }, 'node registered')
  }

  #receive(scope: Scope, session: Session, message: SessionMessage): void {
    const { nodeId } = session
    const nowMs = this.#clock.nowMs()
    this.#watch.heard(nodeId, nowMs)
    if (message.kind !== 'heartbeat' && message.kind !== 'status') this.#returning.serveNow(session)
    switch (message.kind) {
      case 'heartbeat':
        this.#beats(session, message, nowMs)
        this.clocks.heard(nodeId, message.wallMs)
        break
      case 'leaving':
        scope.spawn('departure', () => this.#departures.leaves(session))
        break
      case 'applied':
        break
      case 'resync':
        session.sendComplete()
        break
      case 'programmed':
        session.noteProgrammed(message.sequence)
        break
      case 'attach':
        scope.spawn('attach', async () => {
          const answer = await this.#attachments.attach(nodeId, message.request)
          session.send({ kind: 'attachment', requestId: message.requestId, answer })
        })
        break
      case 'detach':
        scope.spawn('detach', async () => {
          const answer = await this.#attachments.detach(nodeId, message.attachmentId)
          session.send({ kind: 'attachment', requestId: message.requestId, answer })
        })
        break
      case 'image-request':
        scope.spawn('image', async (signal) => {
          const problem = await this.#images.supply(nodeId, message, signal)
          // If the leadership has ended, the worker asks the next leader.
          if (!signal.aborted) session.send({ kind: 'image', taskId: message.taskId, problem })
        })
        break
      case 'data-path':
        void this.#write(nodeId, (node) => withDataPath(this.#view, node, message.report))
        break
      case 'describe':
        void this.#write(nodeId, (node) => describedNode(node, message.description, formatTime(this.#clock.wallMs())))
        break
      case 'status':
        scope.spawn('status', async () => storeStatuses(this.#options, session, message))
        break
    }
  }

  #beats(session: Session, { sequence, quiet }: Heartbeat, nowMs: number): void {
    const isAnswered = !quiet || !session.pace?.quietMs
    if (isAnswered) {
      session.pace = heartbeatPace(nowMs, this.heartbeatMs, this.#liveness.size, this.#isLarge)
      session.send({ kind: 'heartbeat-ack', sequence, ...session.pace })
    }
    const pauseMs = isAnswered ? session.pace?.nextMs : session.pace?.quietMs
    if (pauseMs) this.#liveness.rests(session.nodeId, nowMs + restMs(pauseMs))
    this.#departures.beats(session)
  }

  /**
   * Changes the node's record. By default a failed write closes the node's session, so that the worker's next `hello` writes the record
   * again.
   */
  async #write(
    nodeId: string,
    change: NodeChange,
    failed = (): void => this.#sessions.get(nodeId)?.close(SESSION_CLOSE.expired, 'could not write the node record'),
  ): Promise<void> {
    if (this.#scope) await this.#writes.add(this.#scope, nodeId, change, failed)
  }

  #changed(events: readonly StoreEvent[]): void {
    let clusterChanged = this.#keptImages.observe(events)
    clusterChanged = this.#bindSources.observe(events) || clusterChanged
    clusterChanged = this.#unresumed.observe(events) || clusterChanged
    clusterChanged = this.#diskWaits.observe(events) || clusterChanged
    this.#dataPlane.observe(events)
    this.#sites.observe(events)
    this.#nextImages.observe(events)
    for (const event of events) {
      for (const { nodeId, id } of changedAssignments(this.#view, event)) this.#tell(nodeId, id)
      if (event.objectKind === 'task') this.#secrets.taskChanged(event.id)
      if (event.objectKind === 'node') clusterChanged = this.#nodeChanged(event) || clusterChanged
      if (event.objectKind === 'cluster') clusterChanged = concernsWorkers(event) || clusterChanged
    }
    // A new ingress network may no longer overlap with a route of a node. Nodes do not report their routes again for that, so check the
    // stored reports again.
    if (events.some(({ new: next }) => next?.kind === 'network' && next.spec.Ingress)) {
      for (const nodeId of this.#sessions.keys())
        void this.#write(nodeId, (node) => withDataPath(this.#view, node, node.dataPath))
    }
    if (!clusterChanged) return
    for (const session of this.#sessions.values()) {
      const node = this.#view.get('node', session.nodeId)
      if (node) this.#sendCluster(session, node)
    }
  }

  #tell(nodeId: string, taskId: string): void {
    const session = this.#sessions.get(nodeId)
    if (!session) return
    session.taskChanged(taskId)
    this.#returning.serveSoon(session)
  }

  /** Handles a changed or removed node, and returns whether the list of managers has changed. */
  #nodeChanged(event: StoreEvent): boolean {
    const before = event.old?.kind === 'node' ? event.old : undefined
    const after = event.new?.kind === 'node' ? event.new : undefined
    const session = this.#sessions.get(event.id)
    if (!after) {
      this.#liveness.forget(event.id)
      this.#sessions.delete(event.id)
      this.#dataPlane.gone(event.id)
      session?.close(SESSION_CLOSE.removed, 'the node was removed from the cluster')
    } else if (session && (before?.role !== after.role || !isDeepStrictEqual(before.spec, after.spec)))
      this.#sendCluster(session, after)
    return before?.manager?.address !== after?.manager?.address
  }

  #sendCluster(session: Session, node: Node): void {
    session.send(
      clusterMessage(
        this.#view,
        node,
        this.#keptImages.names,
        this.#bindSources.lists,
        this.#unresumed.ids,
        this.#diskWaits.waits,
      ),
    )
  }
}

function withLevel({ olderLevel: _before, ...node }: Node, featureLevel: number): Node {
  return featureLevel < OWN_FEATURE_LEVEL ? { ...node, olderLevel: featureLevel } : node
}
