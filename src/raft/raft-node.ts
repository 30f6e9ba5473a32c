// A member of a Raft cluster: connects the deterministic core with a clock, a disk and a network, and applies committed
// entries. Other folders use only this class, with its storage and transport.

import { Scope, untilAborted } from '../lib/async/scope.ts'
import { assert, CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { sleep } from '../lib/time/clock.ts'
import { ApplyQueue } from './apply-queue.ts'
import { isJoint } from './conf-change.ts'
import { bootstrapState, RaftCore } from './core.ts'
import { CoreDriver } from './core-driver.ts'
import { DEFAULT_LIMITS, type Ready, type SoftState } from './core-types.ts'
import { stateLost } from './damage.ts'
import { LeaderWatch } from './leader-watch.ts'
import { MembershipWaiters } from './membership-waiters.ts'
import { NodeEvents } from './node-events.ts'
import { addressOf, describeStatus, transferTarget } from './node-status.ts'
import { decodeEnvelope, encodeEnvelope, MAX_SESSION } from './proposal-envelope.ts'
import { notLeader, ProposalTracker, queueFull, refusal, unknown } from './proposal-tracker.ts'
import { newRaftMetrics, type RaftMetrics } from './raft-metrics.ts'
import {
  DEFAULT_RAFT_CONFIG,
  MAX_PROPOSAL_BYTES,
  type RaftConfig,
  type RaftNodeEvent,
  type RaftNodeOptions,
  type RaftNodeStatus,
} from './raft-node-types.ts'
import type { SnapshotReader, StoredSnapshot } from './raft-storage.ts'
import { ReadTracker } from './read-tracker.ts'
import { SnapshotKeeper } from './snapshot-keeper.ts'
import { beginningAt } from './stored-state.ts'
import { Ticker } from './ticker.ts'
import type { ConfChange, ConfState, Entry, Member, RaftId, StoredState } from './types.ts'

/** `beginAnew` applies this many entries, which takes some milliseconds, and then lets other work run. */
const ENTRIES_PER_SLICE = 50
/**
 * How many election timeouts a member waits after its start to hear from the other voters (start-guard.ts). Three timeouts are enough,
 * because a member without a leader sends a pre-vote within two.
 */
const START_WAIT = 3

/**
 * Call `run` once. Before that, call `bootstrap` or `beginAnew` on the first member of a new cluster. Requests fail
 * with RAFT_NOT_RUNNING until `ready` resolves, and after `run` has ended.
 */
export class RaftNode<Result> {
  readonly id: RaftId
  readonly metrics: RaftMetrics = newRaftMetrics()
  /**
   * Resolves when the node accepts requests and has applied all entries that its disk marks as committed. Entries that
   * were committed later may be missing until the cluster has a leader. Rejects if `run` fails earlier.
   */
  readonly ready: Promise<void>
  readonly #options: RaftNodeOptions<Result>
  #config: RaftConfig
  readonly #session: number
  readonly #proposals = new ProposalTracker<Result>()
  readonly #reads = new ReadTracker()
  readonly #memberships = new MembershipWaiters()
  readonly #events: NodeEvents
  readonly #scope = new Scope()
  #becomeReady: { readonly resolve: () => void; readonly reject: (error: unknown) => void } | undefined
  #stored: StoredState | undefined
  #core: RaftCore | undefined
  #apply: ApplyQueue<Result> | undefined
  #snapshots: SnapshotKeeper | undefined
  #driver: CoreDriver | undefined
  #leaderWatch: LeaderWatch | undefined
  #soft: SoftState = { role: 'follower', term: 0, leader: '' }
  #conf: ConfState | undefined
  #applied = 0
  #appliedTerm = 0
  #recoveredTo = 0
  #nextRequestId = 1
  readonly #ticker: Ticker
  readonly #electionTicks: number
  #stretch = 1
  #isReluctant = false

  constructor(options: RaftNodeOptions<Result>) {
    this.id = options.id
    this.#options = options
    this.#events = new NodeEvents(options.id)
    this.#config = { ...DEFAULT_RAFT_CONFIG, ...options.config }
    this.#electionTicks = this.#config.limits.electionTicks ?? DEFAULT_LIMITS.electionTicks
    this.#ticker = new Ticker({
      clock: options.clock,
      tickMs: this.#config.tickMs,
      electionTicks: this.#electionTicks,
      isLeader: () => this.#soft.role === 'leader',
      onTicks: (count) => this.#onTicks(count),
    })
    const { random } = options
    this.#session = random.below(2 ** 24) * 2 ** 24 + random.below(2 ** 24)
    assert(this.#session < MAX_SESSION, 'a session has 48 bits')
    this.ready = new Promise((resolve, reject) => {
      this.#becomeReady = { resolve, reject }
    })
    this.ready.catch(() => {}) // run() reports the same error
    options.storage.onSync = (durationMs) => this.metrics.sync.observe(durationMs)
  }

  /**
   * Creates a new cluster with this member only, from the current state of the state machine. When the promise
   * resolves, the cluster is on disk.
   * @param index the log index of that state; after the restore of a backup, it must be higher than every index that
   *   the old cluster has used
   * @throws {CodedError} RAFT_STORAGE_NOT_EMPTY, and errors of opening the storage
   */
  async bootstrap(member: Member, index = 1): Promise<void> {
    assert(member.id === this.id, 'a cluster begins with the member that makes it')
    await this.#open()
    const state = bootstrapState(onlyMember(member), index)
    await this.#options.storage.bootstrap(state, this.#options.stateMachine.snapshot())
    this.#stored = state
  }

  /**
   * Creates a new cluster with this member only, from the storage of a member whose old cluster has lost its quorum for
   * good. Applies all entries in the log, even those not known to be committed, so that no acknowledged write on this
   * disk is lost. When the promise resolves, the new state is on disk; a crash before that leaves either the old or the
   * new state. Call this instead of `bootstrap`, before `run`.
   * @param member must have an id that the old cluster does not know, so that the new cluster refuses old members that
   *   come back
   * @param change modifies the state machine; the result becomes the first snapshot of the new cluster, at the given
   *   index
   * @param from index of a kept snapshot to start from, without applying the log; default: the current snapshot and the
   *   log
   * @throws {CodedError} RAFT_STORAGE_EMPTY; RAFT_SNAPSHOT_UNKNOWN; errors of opening the storage, of applying the log
   *   and of `change`
   */
  async beginAnew(member: Member, change: (index: number) => void, from?: number): Promise<void> {
    assert(member.id === this.id, 'a cluster begins with the member that makes it')
    const { storage, stateMachine, clock } = this.#options
    const { hardState, snapshot, entries } = await this.#open()
    const reader = this.readSnapshot(from)
    try {
      await stateMachine.restore(reader.chunks())
    } finally {
      reader.release()
    }
    for (const [at, entry] of (from === undefined ? entries : []).entries()) {
      if (entry.index <= snapshot.index || entry.kind === 'config' || entry.data.length === 0) continue
      const { data } = decodeEnvelope(entry.index, entry.data)
      stateMachine.apply({ index: entry.index, term: entry.term, data })
      if (at % ENTRIES_PER_SLICE === 0) await sleep(clock, 0)
    }
    const last = entries.at(-1) ?? snapshot
    const index = Math.max(last.index, snapshot.index) + 1
    change(index)
    const state = beginningAt(index, Math.max(hardState.term, last.term) + 1, onlyMember(member))
    await storage.replace(state, stateMachine.snapshot())
    this.#stored = state
  }

  /**
   * Recovers the state from disk, then takes part in the cluster until `signal` aborts. Transfer the leadership before
   * you stop a leader. At the end, `run` closes the storage and the transport.
   * @throws {CodedError} errors that stop a node: those of `isDamage`, RAFT_FORMAT_UNKNOWN,
   *   RAFT_STORAGE_FAILED, RAFT_STORAGE_LOCKED; or a broken invariant
   */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { storage, transport } = this.#options
    const scope = this.#scope
    const stop = () => void scope.close('stopped')
    signal.addEventListener('abort', stop, { once: true })
    if (signal.aborted) stop()
    try {
      scope.spawn('raft', async () => {
        await this.#recover()
        await untilAborted(scope.signal)
      })
      await scope.wait()
    } catch (error) {
      this.#becomeReady?.reject(error)
      throw error
    } finally {
      signal.removeEventListener('abort', stop)
      this.#ticker.stop()
      this.#driver?.stop()
      this.#apply?.stop()
      this.#core = undefined
      transport.close()
      const stopped = notRunning()
      this.#becomeReady?.reject(stopped)
      // The result of open proposals is unknown: other members may have received them and may still apply them.
      this.#proposals.close(unknown('this manager stopped'))
      this.#reads.close(stopped)
      this.#memberships.close(unknown('this manager stopped'))
      this.#leaderWatch?.stop(stopped)
      this.#events.leads(undefined)
      await scope.close()
      await storage.close()
    }
  }

  /**
   * Appends an entry and resolves with the result of this node's own state machine. Works on every member, because
   * followers forward the proposal.
   * @param data at most MAX_PROPOSAL_BYTES
   * @throws {CodedError} NO_LEADER (retryable); PROPOSAL_DROPPED (retryable: it will never be applied);
   *   PROPOSAL_UNKNOWN (it may have been applied, or may still be); PROPOSAL_TOO_LARGE; PROPOSAL_QUEUE_FULL (retryable)
   */
  propose(data: Uint8Array): Promise<Result> {
    return this.#propose(data, undefined)
  }

  /**
   * Like `propose`, but the entry is appended only if this node is the leader in exactly the given term. When the term
   * ends, open proposals fail with PROPOSAL_UNKNOWN at once.
   * @param term from a `leadership` event
   * @throws {CodedError} also NOT_LEADER (retryable)
   */
  proposeAsLeader(data: Uint8Array, term: number): Promise<Result> {
    return this.#propose(data, term)
  }

  /**
   * A linearizable read: when the promise resolves, the local state machine contains every write that any member had
   * acknowledged before the call.
   * @returns an index that the state machine has reached; it may have applied later entries too
   * @throws {CodedError} NO_LEADER (retryable)
   */
  async readIndex(): Promise<number> {
    const core = this.#running()
    const requestId = this.#nextRequestId++
    const read = this.#reads.add(requestId, this.#deadlineMs())
    core.readIndex(requestId)
    this.#driver?.schedule()
    return read
  }

  /**
   * Changes the membership, and resolves when the change is active on this node. Works only on the leader. Several
   * steps take effect together, through a joint configuration.
   * @throws {CodedError} NOT_LEADER, MEMBERSHIP_CHANGE_PENDING, PROPOSAL_DROPPED (retryable);
   *   MEMBERSHIP_CHANGE_INVALID; PROPOSAL_UNKNOWN
   */
  async changeMembership(change: ConfChange): Promise<void> {
    const core = this.#running()
    const result = core.proposeConfChange(change)
    this.#driver?.schedule()
    if (result.kind === 'refused') throw refusal(result.code, this.#leader())
    await this.#memberships.add(result.index, result.term, this.#deadlineMs())
  }

  /**
   * Transfers the leadership, by default to the most up-to-date voter. Resolves when this node no longer leads.
   * @throws {CodedError} NOT_LEADER; TRANSFER_IMPOSSIBLE if no other voter can lead; TRANSFER_FAILED (retryable) if the
   *   other member did not take over within an election timeout
   */
  async transferLeadership(to?: RaftId): Promise<void> {
    const core = this.#running()
    const status = core.status()
    if (status.role !== 'leader') throw notLeader(this.#leader())
    const target = transferTarget(status, to)
    const code = core.transferLeadership(target)
    this.#ticker.works()
    this.#driver?.schedule()
    if (code) throw refusal(code, this.#leader())
    await this.#leaderWatch?.transferred()
  }

  status(): RaftNodeStatus {
    return describeStatus(this.#running().status(), {
      applied: this.#applied,
      leadsInTerm: this.#events.leadsInTerm,
    })
  }

  /** Changes how often snapshots are taken and how many entries stay for slow followers. */
  setSnapshotPolicy(policy: Pick<RaftConfig, 'snapshotInterval' | 'keepEntries'>): void {
    this.#config = { ...this.#config, ...policy }
  }

  /** Multiplies the configured election timeout by `times`. The heartbeat interval stays unchanged. */
  scaleElectionTimeout(times: number): void {
    this.#stretch = times
    this.#core?.setElectionTicks(times * this.#electionTicks)
  }

  /** Sets how many replaced snapshots stay on this disk. */
  keepSnapshots(count: number): void {
    this.#options.storage.keepSnapshots(count)
  }

  /** Snapshots on this disk: the current one and the kept earlier ones, newest first. */
  snapshots(): readonly StoredSnapshot[] {
    return this.#options.storage.snapshots()
  }

  /**
   * Opens the snapshot at `index`, by default the current one. The caller must call `release` on the result.
   * @throws {CodedError} RAFT_SNAPSHOT_UNKNOWN, or RAFT_STORAGE_EMPTY if there is no snapshot at all
   */
  readSnapshot(index?: number): SnapshotReader {
    const { storage } = this.#options
    const reader = storage.readSnapshot(index)
    if (reader) return reader
    if (index === undefined)
      throw new CodedError('RAFT_STORAGE_EMPTY', 'this disk contains no state to start a cluster from')
    const there = storage.snapshots().map((snapshot) => snapshot.index)
    throw new CodedError(
      'RAFT_SNAPSHOT_UNKNOWN',
      `this manager has no snapshot at index ${index}; available: ${there.join(', ') || 'none'}`,
    )
  }

  /**
   * Makes this member campaign only if no other member does. It still votes, and it still becomes leader if the leadership is transferred
   * to it. This method may be called at any time.
   */
  setReluctant(isReluctant: boolean): void {
    this.#isReluctant = isReluctant
    this.#core?.setReluctant(isReluctant)
    this.#leaderWatch?.setReluctant(isReluctant)
  }

  get pendingProposals(): number {
    return this.#proposals.size
  }

  /**
   * Calls `listener` with every later event, but never while an entry is being applied. `listener` must not throw.
   * Returns a function that unsubscribes.
   */
  subscribe(listener: (event: RaftNodeEvent) => void): () => void {
    return this.#events.subscribe(listener)
  }

  async #open(): Promise<StoredState> {
    this.#stored ??= await this.#options.storage.open()
    return this.#stored
  }

  async #recover(): Promise<void> {
    const { id, random, storage, stateMachine, transport, clock, log } = this.#options
    const stored = await this.#open()
    const loss = this.#options.hasJoined && storage.isEmpty ? 'its log is missing' : storage.lossOf(id)
    if (loss !== undefined) throw stateLost(loss)
    const reader = storage.readSnapshot()
    if (reader) {
      try {
        await stateMachine.restore(reader.chunks())
      } finally {
        reader.release()
      }
    }
    if (this.#scope.signal.aborted) return
    const { commitNotifyDelayMs } = this.#config
    const limits = {
      delaysCommitNotify: commitNotifyDelayMs > 0,
      startWaitTicks: START_WAIT * this.#electionTicks,
      ...this.#config.limits,
    }
    const core = new RaftCore({ id, random, stored, limits })
    const schedule = () => this.#driver?.schedule()
    const onError = (error: unknown) => this.#fail(error)
    const snapshots = new SnapshotKeeper({
      storage,
      stateMachine,
      transport,
      config: () => this.#config,
      metrics: this.metrics,
      clock,
      log,
      spawn: (name, task) => this.#scope.spawn(name, task),
      snapshotMeta: () => core.snapshotMeta(),
      onCompacted: (meta, firstKept) => core.compact(meta, firstKept),
      onSent: (to, ok) => driver.input(() => core.reportSnapshot(to, ok)),
    })
    const apply = new ApplyQueue({
      stateMachine,
      storage,
      clock,
      sliceMs: this.#config.applySliceMs,
      session: this.#session,
      onEntry: (entry, requestId, result) => this.#onEntry(entry, requestId, result),
      onRestored: (meta) => {
        snapshots.restored(meta.index)
        this.#proposals.restored(meta.index, meta.term)
      },
      onApplied: (index) => this.#onApplied(index),
      onError,
    })
    const driver = new CoreDriver({
      core,
      storage,
      transport,
      clock,
      metrics: this.metrics,
      snapshots,
      apply,
      commitNotifyDelayMs,
      onConf: (conf) => this.#onConf(conf),
      onReady: (ready) => this.#onReady(ready),
      onError,
    })
    const { leaderLossJitterMs } = this.#config
    const leaderWatch = new LeaderWatch({ core, clock, random, log, jitterMs: leaderLossJitterMs, schedule })
    this.#core = core
    this.#snapshots = snapshots
    this.#apply = apply
    this.#driver = driver
    this.#leaderWatch = leaderWatch
    this.setReluctant(this.#isReluctant)
    this.scaleElectionTimeout(this.#stretch)
    this.#applied = stored.snapshot.index
    this.#recoveredTo = core.status().commit
    transport.start({
      onMessages: (_from, messages) => driver.step(messages),
      onUnreachable: (peer) => driver.input(() => core.reportUnreachable(peer)),
      onConnectionLost: (peer, refused) => leaderWatch.connectionLost(peer, refused),
      onForbidden: (by) => this.#events.emit({ kind: 'forbidden', by }),
      onSnapshot: (message, chunks) =>
        snapshots.receive(message, chunks, this.#scope.signal, () => {
          driver.step([message])
          driver.work() // if the core needs the snapshot, this calls `snapshots.claim`
        }),
    })
    // A cluster's only member has nobody to wait for, so it campaigns at once.
    const { conf } = core.status()
    if (conf.voters.length === 1 && conf.voters[0] === id && !isJoint(conf)) core.campaignNow()
    else leaderWatch.started()
    this.#becomeReadyIfRecovered()
    this.#ticker.start()
    driver.schedule()
  }

  async #propose(data: Uint8Array, asLeaderIn: number | undefined): Promise<Result> {
    const core = this.#running()
    if (data.length > MAX_PROPOSAL_BYTES)
      throw new CodedError('PROPOSAL_TOO_LARGE', `the proposal is larger than ${MAX_PROPOSAL_BYTES} bytes`, {
        details: { sizeBytes: data.length, limitBytes: MAX_PROPOSAL_BYTES },
      })
    if (this.#proposals.size >= this.#config.maxPendingProposals) throw queueFull()
    const { role, term } = core.softState()
    if (asLeaderIn !== undefined && (role !== 'leader' || term !== asLeaderIn)) throw notLeader(this.#leader())
    const requestId = this.#nextRequestId++
    this.metrics.proposals++
    const outcome = this.#proposals.add(requestId, { term, asLeaderIn, deadlineMs: this.#deadlineMs() })
    core.propose(encodeEnvelope({ session: this.#session, requestId, data }), requestId)
    this.#driver?.schedule()
    return outcome
  }

  #onReady(ready: Ready): void {
    for (const result of ready.proposals) this.#proposals.report(result, this.#leader())
    if (ready.softState) this.#onSoftState(ready.softState)
    for (const result of ready.reads) this.#reads.report(result, this.#applied)
    if (ready.softState || ready.entries.length + ready.reads.length > 0) this.#ticker.works()
  }

  #onEntry(entry: Entry, requestId: number | undefined, result: Result | undefined): void {
    this.#appliedTerm = entry.term
    this.#snapshots?.count(entry)
    this.#proposals.applied(entry, requestId, result)
    this.#memberships.applied(entry)
  }

  #onApplied(index: number): void {
    const core = this.#core
    if (!core) return
    this.#applied = index
    core.applied(index)
    this.#reads.applied(index)
    this.#snapshots?.takeIfDue(index)
    this.#becomeReadyIfRecovered()
    // This leader has applied an entry of its own term, and so all earlier entries too: its state machine is complete.
    if (this.#soft.role === 'leader' && this.#appliedTerm === this.#soft.term) this.#events.leads(this.#soft.term)
    this.#driver?.schedule()
  }

  #onSoftState(soft: SoftState): void {
    const before = this.#soft
    this.#soft = soft
    if (soft.role === 'candidate' && (before.role !== 'candidate' || before.term !== soft.term))
      this.metrics.campaigns++
    if (before.role === 'leader' && (soft.role !== 'leader' || soft.term !== before.term)) {
      this.#events.leads(undefined)
      this.#proposals.leadershipLost()
      this.#memberships.leadershipLost()
    }
    this.#leaderWatch?.changed(soft)
    if (soft.leader === before.leader && soft.term === before.term) return
    if (soft.leader !== '' && this.#core) {
      const core = this.#core
      this.metrics.leaderChanges++
      this.#reads.askAgain(() => {
        const requestId = this.#nextRequestId++
        core.readIndex(requestId)
        return requestId
      })
    }
    const leader = this.#leader()
    this.#options.log.info({ leader, term: soft.term, role: soft.role }, 'the Raft leader has changed')
    this.#events.emit({ kind: 'leader', leader, address: addressOf(this.#conf, leader), term: soft.term })
  }

  #onConf(conf: ConfState): void {
    this.#conf = conf
    this.#memberships.conf(conf)
    this.#events.membership(conf)
  }

  #becomeReadyIfRecovered(): void {
    if (this.#applied < this.#recoveredTo) return
    this.#becomeReady?.resolve()
    this.#becomeReady = undefined
  }

  #onTicks(count: number): void {
    const nowMs = this.#options.clock.nowMs()
    this.#driver?.input((core) => {
      for (let tick = 0; tick < count; tick++) core.tick()
    })
    this.#leaderWatch?.tick()
    this.#proposals.expire(nowMs)
    this.#reads.expire(nowMs)
    this.#memberships.expire(nowMs)
  }

  #deadlineMs(): number {
    return this.#options.clock.nowMs() + this.#config.requestTimeoutMs
  }

  #leader(): RaftId | undefined {
    return this.#soft.leader === '' ? undefined : this.#soft.leader
  }

  #running(): RaftCore {
    if (!this.#core || this.#becomeReady) throw notRunning()
    return this.#core
  }

  /** Stops all input and output, and makes `run` reject with this error. */
  #fail(error: unknown): void {
    this.#core = undefined
    this.#driver?.stop()
    this.#apply?.stop()
    // The loss of state is recorded on disk. It shows only in messages of the current leader, so without the record this member could vote
    // again after a restart. If the write fails, the original error is still the one to report.
    if (errorCode(error) === 'RAFT_STATE_LOST')
      this.#options.storage.markLost(this.id, errorMessage(error)).catch(() => {})
    this.#scope.spawn('raft', () => Promise.reject(error))
  }
}

function notRunning(): CodedError {
  return new CodedError('RAFT_NOT_RUNNING', 'this Raft member does not run', { retryable: true })
}

function onlyMember(member: Member): ConfState {
  return { voters: [member.id], learners: [], outgoing: [], learnersNext: [], members: [member] }
}
