// One manager: a Raft member with its copy of the state and, while it leads, the loops that control the cluster.
// Storage and connections are passed in, so that the simulator runs the same code.

import type { AccessQuery } from '../api/http/access-log.ts'
import type { LogOptions } from '../api/logs/log-options.ts'
import type { StreamRequest } from '../api/messages/dispatcher.ts'
import type { ManagerAddress } from '../api/networks/manager-address.ts'
import type { ProbeAnswer, ProbeRequest } from '../api/networks/network-check.ts'
import type { Task } from '../api/objects.ts'
import type { SwarmSpec } from '../api/spec.ts'
import { Scope } from '../lib/async/scope.ts'
import type { Histogram } from '../lib/collections/histogram.ts'
import { CodedError, errorCode } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Connection, PeerIdentity } from '../lib/net/connection.ts'
import type { Refusal } from '../lib/net/ws-connection.ts'
import type { Random } from '../lib/random.ts'
import { AwakeClock } from '../lib/time/awake-clock.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { RaftMetrics } from '../raft/raft-metrics.ts'
import { RaftNode } from '../raft/raft-node.ts'
import { DEFAULT_RAFT_CONFIG, type RaftNodeOptions, type RaftNodeStatus } from '../raft/raft-node-types.ts'
import type { AddressUse } from './addresses/address-pool.ts'
import { RUN_STEPS } from './backups/run-steps.ts'
import { AbsentNodes, type Access, authorizeNode } from './ca/authorize.ts'
import type { VolumeLoops } from './control/volumes/volume-maintenance.ts'
import { DiskGuard, type ManagerDisk } from './disk-guard.ts'
import { Dispatcher } from './dispatcher/dispatcher.ts'
import type { ImageCopier } from './dispatcher/image-supply.ts'
import { redirect } from './dispatcher/redirect.ts'
import type { SecretDrivers } from './dispatcher/secret-request.ts'
import { FailureCounts, type Failures } from './failure-counts.ts'
import type { AcmeClient } from './http/acme-client.ts'
import { Leadership } from './leadership.ts'
import type { Problem } from './loop/controller.ts'
import { forcedChanges } from './membership/forced-cluster.ts'
import { endedReleases, newHistory } from './membership/new-history.ts'
import { nodeOfRaftId } from './membership/node-of-raft-id.ts'
import { RaftMembers } from './membership/raft-members.ts'
import type { Sender } from './notify/sender.ts'
import { SiteDispatch } from './proxy/site-dispatch.ts'
import { SchedulingDelay } from './scheduling-delay.ts'
import { SessionGate } from './session-gate.ts'
import { imagesOfReleases } from './specs/release-needs.ts'
import { Standbys } from './standbys.ts'
import { sizeLimited } from './store/size-limits.ts'
import { Store } from './store/store.ts'
import { StoreMachine } from './store/store-machine.ts'
import { type ProposerMetrics, StoreProposer } from './store/store-proposer.ts'
import type { Proposer, StoreView, Transaction, TransactionResult } from './store/types.ts'
import { changesTrust } from './trust/trusted-roots.ts'

/**
 * Upper limit for the setting `LogEntriesForSlowFollowers`, because Raft keeps the size of each of these entries in
 * memory.
 */
const MAX_KEPT_ENTRIES = 1_000_000
/**
 * For each this many nodes, the election timeout grows by its base value. In a large cluster, garbage collection can pause the leader for a
 * second, and a needless election costs a TLS handshake per worker.
 */
const NODES_PER_ELECTION_TIMEOUT = 1_000

export interface ManagerOptions {
  readonly nodeId: string
  /** `<node id>-<anything>`, different each time the node becomes a manager */
  readonly raftId: string
  /** host:port at which other nodes reach this node's control port */
  readonly address: string
  readonly hasJoined?: RaftNodeOptions<readonly TransactionResult[]>['hasJoined']
  readonly storage: RaftNodeOptions<readonly TransactionResult[]>['storage']
  readonly transport: RaftNodeOptions<readonly TransactionResult[]>['transport']
  /** overrides the snapshot settings in the cluster's spec */
  readonly raftConfig?: RaftNodeOptions<readonly TransactionResult[]>['config']
  /** The plugins from which the leader gets the values of external secrets. */
  readonly secretDrivers?: SecretDrivers | undefined
  /** The client with which the leader orders certificates. Without it, none are ordered. */
  readonly acme?: AcmeClient
  /** Delivers the leader's notifications. Without it, none are sent. */
  readonly send?: Sender
  /** What a backup does after the volumes. The simulator replaces the encryption, which takes real time. */
  readonly backupSteps?: typeof RUN_STEPS
  /** Lets the leader copy an image from one node to another. Without it, nodes get no images from other nodes. */
  readonly copyImage?: ImageCopier
  /** the number of nodes up to which a cluster counts as small (default: SMALL_UP_TO); the simulator lowers it */
  readonly smallUpTo?: number
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

/** Counters since the start of the process, and the current work load. */
export interface ManagerMetrics {
  readonly raft: RaftMetrics
  readonly proposer: ProposerMetrics
  readonly schedulingDelay: Histogram
  readonly sessionStarts: Readonly<Dispatcher['starts']>
  readonly standbys: number
  /** The failure counts by service id. A service without failures has no entry. */
  readonly failures: ReadonlyMap<string, Failures>
  /** the leader's control loops; empty on other managers */
  readonly loops: readonly {
    readonly name: string
    readonly queued: number
    readonly inFlight: number
    /** the loop's work items (keys) that cannot make progress, each with the reason */
    readonly problems: ReadonlyMap<string, Problem>
  }[]
  /** how many addresses of each subnet are in use; empty unless this manager leads */
  readonly addresses: readonly (AddressUse & { readonly networkId: string })[]
}

export class Manager {
  readonly nodeId: string
  readonly store = new Store()
  readonly raft: RaftNode<readonly TransactionResult[]>
  readonly dispatcher: Dispatcher
  readonly gate: SessionGate
  readonly proposer: StoreProposer
  readonly members: RaftMembers
  /**
   * For users' requests: like `proposer`, but while the disk is nearly full, it throws RESOURCE_EXHAUSTED for changes
   * that make the store grow.
   */
  readonly userProposer: Proposer
  readonly #disk: DiskGuard
  readonly #options: ManagerOptions
  readonly #leadership: Leadership
  readonly #standbys: Standbys
  readonly #absent = new AbsentNodes(async () => this.raft.readIndex())
  readonly #schedulingDelay = new SchedulingDelay()
  readonly #failures: FailureCounts
  #recovered = false

  constructor(given: ManagerOptions) {
    const options = { ...given, clock: AwakeClock.of(given.clock) }
    this.#options = options
    this.nodeId = options.nodeId
    this.#failures = new FailureCounts(options.clock.wallMs())
    const machine = new StoreMachine({ store: this.store, log: options.log, clock: options.clock })
    this.raft = new RaftNode({
      id: options.raftId,
      hasJoined: options.hasJoined,
      storage: options.storage,
      stateMachine: machine,
      transport: options.transport,
      clock: options.clock,
      random: options.random,
      log: options.log,
      ...(options.raftConfig ? { config: options.raftConfig } : {}),
    })
    this.proposer = new StoreProposer({
      propose: (data) => this.raft.proposeAsLeader(data, this.#leadership.term ?? 0),
      takeCheckpoint: () => machine.takeCheckpoint(),
      clock: options.clock,
    })
    this.members = new RaftMembers({ ...options, raft: this.raft, store: this.store, proposer: this.proposer })
    this.#disk = new DiskGuard({
      nodeId: options.nodeId,
      view: this.store,
      raft: {
        status: () => this.status(),
        transferLeadership: (to) => this.raft.transferLeadership(to),
        setReluctant: (isReluctant) => this.raft.setReluctant(isReluctant),
      },
      nodeOf: nodeOfRaftId,
      clock: options.clock,
      log: options.log,
    })
    this.userProposer = sizeLimited(this.#disk.guarded(this.proposer), this.store)
    this.dispatcher = new Dispatcher({
      view: this.store,
      subscribe: (listener) => this.store.subscribe(listener),
      proposer: this.proposer,
      siteFeed: (given) => new SiteDispatch(given),
      imagesOfReleases,
      secretDrivers: options.secretDrivers,
      copyImage: options.copyImage,
      smallUpTo: options.smallUpTo,
      clock: options.clock,
      random: options.random,
      log: options.log,
    })
    this.gate = new SessionGate(options.clock, () => {
      if (this.isLeader) return this.dispatcher.isCrowded ? 'busy' : 'leads'
      return this.leader() ? 'follows' : 'undecided'
    })
    this.#standbys = new Standbys({
      view: this.store,
      gate: (decided) => this.gate.askToCall(decided),
      acceptSession: (connection, first) => this.acceptSession(connection, first),
    })
    this.#leadership = new Leadership({
      store: this.store,
      proposer: this.proposer,
      dispatcher: this.dispatcher,
      acme: options.acme,
      send: options.send,
      backupSteps: options.backupSteps ?? RUN_STEPS,
      reachability: (nodeId) => this.reachability(nodeId),
      readIndex: () => this.raft.readIndex(),
      consensus: {
        ownRaftId: options.raftId,
        members: () => this.status()?.conf.members.map(({ id }) => ({ raftId: id, nodeId: nodeOfRaftId(id) })) ?? [],
        remove: (raftId) => this.members.remove(raftId),
        transferLeadership: () => this.raft.transferLeadership(),
      },
      clock: options.clock,
      random: options.random,
      log: options.log,
    })
  }

  metrics(): ManagerMetrics {
    return {
      raft: this.raft.metrics,
      proposer: this.proposer.metrics(),
      schedulingDelay: this.#schedulingDelay.histogram,
      sessionStarts: this.dispatcher.starts,
      standbys: this.#standbys.size,
      failures: this.#failures.byServiceId,
      loops: this.#leadership.loops.map((loop) => ({ name: loop.name, ...loop.depth(), problems: loop.problems() })),
      addresses: [...(this.#leadership.allocator?.addressUse() ?? [])],
    }
  }

  /** The leader's components for volumes; undefined on a follower. */
  get leadingVolumes(): VolumeLoops | undefined {
    return this.#leadership.volumes
  }

  /** @throws {CodedError} NOT_LEADER */
  volumeLoops(): VolumeLoops {
    const { volumes } = this.#leadership
    if (!volumes) throw new CodedError('NOT_LEADER', 'this manager is not the leader')
    return volumes
  }

  setDisk(disk: ManagerDisk): void {
    this.#disk.set(disk)
    this.#followRaftSettings()
  }

  /** True while this manager leads and has applied all entries of earlier terms. */
  get isLeader(): boolean {
    return this.#leadership.term !== undefined
  }

  /** State of the Raft member; undefined before its recovery and after its end. */
  status(): RaftNodeStatus | undefined {
    if (!this.#recovered) return undefined
    try {
      return this.raft.status()
    } catch (error) {
      if (errorCode(error) === 'RAFT_NOT_RUNNING') return undefined // Raft is just stopping
      throw error
    }
  }

  /**
   * Whether this manager may refuse the node's connection. A follower may do so only if its copy of the store is up to date. It never
   * refuses the leader, because the leader sends the updates of that copy.
   */
  mayRefuseNode(nodeId?: string): boolean {
    if (this.isLeader) return true
    const { leader, applied = 0, commit = 0 } = this.status() ?? {}
    return leader !== undefined && nodeOfRaftId(leader) !== nodeId && applied > 0 && applied >= commit
  }

  /** The reason to refuse a node with a verified certificate; undefined if the node has this access. */
  authorize(peer: PeerIdentity, access: Access): Refusal | undefined {
    const { nodeId } = peer
    const isSure =
      this.isLeader ||
      access === 'raft' ||
      this.store.get('node', nodeId) !== undefined ||
      this.#absent.isConfirmed(nodeId)
    return authorizeNode(this.store, peer, access, isSure && this.mayRefuseNode(nodeId))
  }

  leader(): ManagerAddress | undefined {
    if (this.isLeader) return { nodeId: this.nodeId, address: this.#options.address }
    const { leader, leaderAddress } = this.status() ?? {}
    if (!leader || !leaderAddress || leader === this.#options.raftId) return undefined
    return { nodeId: nodeOfRaftId(leader), address: leaderAddress }
  }

  /** The address (host:port) of a manager's control port; undefined if the node is not a manager. */
  addressOf(nodeId: string): string | undefined {
    const leader = this.leader()
    return leader?.nodeId === nodeId ? leader.address : this.store.get('node', nodeId)?.manager?.address
  }

  /** Whether this manager can reach the manager `nodeId`. A follower knows this only of the leader. */
  reachability(nodeId: string): 'reachable' | 'unreachable' | 'unknown' {
    if (nodeId === this.nodeId) return 'reachable'
    const status = this.status()
    const peer = status?.peers.find((entry) => nodeOfRaftId(entry.id) === nodeId)
    if (peer) return peer.recentActive ? 'reachable' : 'unreachable'
    return nodeOfRaftId(status?.leader ?? '') === nodeId ? 'reachable' : 'unknown'
  }

  /**
   * Runs until `signal` aborts.
   * @throws {CodedError} errors that stop a manager: an unknown format, a state that differs from the other managers',
   *   a failed disk; MEMBER_REMOVED if the consensus group has removed this manager
   */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const scope = new Scope(signal)
    const unsubscribe = this.raft.subscribe((change) => {
      if (change.kind === 'leadership' && change.isLeader) {
        this.#disk.leads()
        this.#leadership.begin(change.term, scope.signal, (error) =>
          scope.spawn('leadership', () => Promise.reject(error)),
        )
        this.#standbys.callAll()
      } else if (change.kind === 'leadership') void this.#leadership.end()
      if (change.kind === 'leader') this.gate.leaderChanged()
      if (change.kind === 'removed') {
        scope.spawn('membership', async () => {
          throw new CodedError('MEMBER_REMOVED', 'this manager was removed from the consensus group')
        })
      }
    })
    const unfollow = this.store.subscribe((events) => {
      const ofCluster = events.filter(({ objectKind }) => objectKind === 'cluster')
      if (ofCluster.length > 0) this.#followRaftSettings()
      if (ofCluster.some(changesTrust)) this.#standbys.closeAll()
      this.raft.scaleElectionTimeout(1 + Math.floor(this.store.count('node') / NODES_PER_ELECTION_TIMEOUT))
      if (this.isLeader) this.#schedulingDelay.observe(events)
      this.#failures.observe(events, (serviceId) => this.store.get('service', serviceId) !== undefined)
    })
    this.#followRaftSettings()
    scope.spawn('raft', async (raftSignal) => {
      try {
        await this.raft.run({ signal: raftSignal })
      } finally {
        this.#recovered = false
      }
    })
    scope.spawn('disk', (diskSignal) => this.#disk.run(diskSignal))
    scope.spawn('recovery', async () => {
      await this.raft.ready
      this.#recovered = true
    })
    try {
      await scope.wait()
    } finally {
      unsubscribe()
      unfollow()
      await this.#leadership.end()
      await scope.close()
    }
  }

  /**
   * Starts a new consensus group with only this manager, from the state on its disk, after the majority of the old
   * group is lost. Call this before `run`.
   * @param given settings that replace the stored ones, unless they are empty
   * @param from index of the snapshot to start from; undefined: the newest state
   * @throws {CodedError} as RaftNode.beginAnew
   */
  async beginAnew(featureLevel: number, given: SwarmSpec, from?: number): Promise<void> {
    const { raftId, address, clock, random } = this.#options
    const change = (index: number) => {
      const changes = forcedChanges(this.store, this.nodeId, { raftId, address, featureLevel }, given, random)
      const apply = (transactions: readonly Transaction[]): void => {
        for (const result of this.store.apply(index, clock.wallMs(), transactions))
          if (result.kind === 'refused') throw new CodedError(result.code, result.message)
      }
      apply([changes])
      apply(newHistory(this.store, raftId))
      apply(endedReleases(this.store, clock.wallMs(), 'the cluster was forced to go on with one manager'))
    }
    await this.raft.beginAnew({ id: raftId, address }, change, from)
  }

  /**
   * Reads the state in a snapshot on this disk.
   * @throws {CodedError} RAFT_SNAPSHOT_UNKNOWN, or the error of reading it
   */
  async snapshotState(index: number): Promise<StoreView> {
    const reader = this.raft.readSnapshot(index)
    try {
      const store = new Store()
      await new StoreMachine({ store, log: this.#options.log, clock: this.#options.clock }).restore(reader.chunks())
      return store
    } finally {
      reader.release()
    }
  }

  /**
   * Accepts a worker's `/session` connection, or redirects the worker to the leader.
   * @param first the connection's first message, if the caller has already read it
   */
  acceptSession(connection: Connection, first?: Uint8Array): void {
    if (this.isLeader) this.dispatcher.accept(connection, first)
    else redirect(connection, this.leader(), this.store)
  }

  acceptStandby(connection: Connection): void {
    this.#standbys.accept(connection, this.isLeader)
  }

  /** On the leader: reads the task's log from the Docker Engine of the task's node, in frames. */
  taskLogs(task: Task, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const request: StreamRequest = { kind: 'task-logs', taskId: task.id, options }
    return this.dispatcher.openStream(task.nodeId, request, signal)
  }

  accessLog(task: Task, query: AccessQuery, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.dispatcher.openStream(task.nodeId, { kind: 'access-log', taskId: task.id, query }, signal)
  }

  /**
   * On the leader: tells a node to test its connections to the other nodes.
   * @throws {CodedError} PROBE_TIMEOUT, and errors that the node reports
   */
  async probe(nodeId: string, request: ProbeRequest, signal: AbortSignal): Promise<ProbeAnswer> {
    const chunks: Uint8Array[] = []
    for await (const chunk of this.dispatcher.openStream(nodeId, { kind: 'probe', request }, signal)) chunks.push(chunk)
    if (signal.aborted) throw new CodedError('PROBE_TIMEOUT', 'the node did not answer in time', { retryable: true })
    return JSON.parse(Buffer.concat(chunks).toString('utf8')) as ProbeAnswer
  }

  /**
   * Applies the cluster's snapshot settings (`docker swarm update --snapshot-interval`) to this manager. Every manager
   * does so when the settings change.
   */
  #followRaftSettings(): void {
    const cluster = this.store.cluster()
    const { SnapshotInterval, LogEntriesForSlowFollowers, KeepOldSnapshots = 0 } = cluster?.spec.Raft ?? {}
    // Until the store has the cluster object, `KeepOldSnapshots` is unknown and is left as it is. On a nearly full disk, no old snapshots
    // are kept, whatever the setting says.
    if (cluster) this.raft.keepSnapshots(this.#disk.disk.kind === 'low' ? 0 : KeepOldSnapshots)
    const { raftConfig } = this.#options
    this.raft.setSnapshotPolicy({
      snapshotInterval: raftConfig?.snapshotInterval ?? (SnapshotInterval || DEFAULT_RAFT_CONFIG.snapshotInterval),
      keepEntries: Math.min(
        raftConfig?.keepEntries ?? (LogEntriesForSlowFollowers || DEFAULT_RAFT_CONFIG.keepEntries),
        MAX_KEPT_ENTRIES,
      ),
    })
  }
}
