// The deterministic Raft core, without clock, disk and network. The driver passes in ticks, messages and requests,
// processes the Ready batches that the core returns, and reports what is written and applied. All log entries since
// the last compaction are in memory, so the driver must compact the log before it grows too large
// (`status().logBytes`). See docs/design/raft.md.

import { assert } from '../lib/errors.ts'
import { Ballot } from './ballot.ts'
import type { CoreContext } from './context.ts'
import { type CoreOptions, type CoreStatus, DEFAULT_LIMITS, type Ready, type SoftState } from './core-types.ts'
import { stateLost } from './damage.ts'
import { Election } from './election.ts'
import { type AppendResult, Leadership } from './leadership.ts'
import { RaftLog } from './log.ts'
import { Membership } from './membership.ts'
import { Outbox } from './outbox.ts'
import type { VoteResult } from './quorum.ts'
import { refuseReads } from './read-rounds.ts'
import { Requests } from './requests.ts'
import { SAFETY_RULES } from './rules.ts'
import { StartGuard } from './start-guard.ts'
import type { ConfChange, ConfState, HardState, Message, RaftId, RefusalCode, Role, SnapshotMeta } from './types.ts'
import { WriteQueue } from './write-queue.ts'

export { bootstrapState, EMPTY_STATE } from './stored-state.ts'

type MessageOf<K extends Message['kind']> = Extract<Message, { readonly kind: K }>
type Campaign = 'pre-vote' | 'vote' | 'transfer'

/**
 * How many election timeouts a member skips before it campaigns, if it should rather not lead (see `setReluctant`). In this time, the other
 * members can elect a leader even if their first election ends in a tie.
 */
const RELUCTANT_TIMEOUTS = 3

export class RaftCore {
  readonly #context: CoreContext
  readonly #guard: StartGuard
  readonly #election: Election
  readonly #requests: Requests
  readonly #writes = new WriteQueue()
  #role: Role = 'follower'
  #leader: RaftId | '' = ''
  #leadership: Leadership | undefined
  /** how many election timeouts this member skips before it campaigns; 0 unless `setReluctant` has turned that on */
  #timeoutsToSkip = 0
  /** how many election timeouts this member has skipped since it last knew a leader */
  #timeoutsSkipped = 0
  /** This member has acknowledged the entries up to `index` to the leader of `term`. */
  #acknowledged = { term: 0, index: 0 }
  /** a received snapshot that has replaced the log in memory, and that the driver has not been given yet */
  #restored: SnapshotMeta | undefined
  /** the values in the last batch for the driver (`Ready`), so that the next batch reports only changes */
  #lastHardState: HardState
  #lastSoftState: SoftState
  #lastConf: ConfState | undefined

  constructor(options: CoreOptions) {
    const { id, random, stored, rules = SAFETY_RULES } = options
    const ballot = new Ballot(stored.hardState.term, stored.hardState.vote)
    const log = new RaftLog(stored)
    this.#context = {
      id,
      random,
      rules,
      ballot,
      log,
      limits: { ...DEFAULT_LIMITS, ...options.limits },
      membership: new Membership(rules, log),
      outbox: new Outbox(id, () => ballot.term),
    }
    this.#guard = new StartGuard(this.#context)
    this.#election = new Election(this.#context, this.#guard)
    this.#requests = new Requests(this.#context)
    this.#lastHardState = stored.hardState
    this.#lastSoftState = this.softState()
  }

  tick(): void {
    this.#requests.tick()
    this.#guard.tick()
    if (this.#leadership) {
      if (!this.#leadership.tick()) this.#follow('')
    } else if (this.#election.tick()) {
      this.#lead('')
      if (this.#timeoutsSkipped < this.#timeoutsToSkip) this.#timeoutsSkipped++
      else this.#campaign('pre-vote')
    }
    this.#settle()
  }

  /** Changes the election timeout. Safety does not depend on it, so members may change it at different times. */
  setElectionTicks(electionTicks: number): void {
    if (electionTicks === this.#context.limits.electionTicks) return
    Object.assign(this.#context.limits, { electionTicks })
    this.#election.reset()
  }

  /** Makes this member skip some election timeouts before it campaigns, so that another member is likely to become the leader. */
  setReluctant(isReluctant: boolean): void {
    const timeouts = isReluctant ? RELUCTANT_TIMEOUTS : 0
    if (timeouts === this.#timeoutsToSkip) return
    this.#timeoutsToSkip = timeouts
    this.#timeoutsSkipped = 0
  }

  /** @throws {CodedError} RAFT_STATE_LOST if the message shows that this member has lost acknowledged entries */
  step(message: Message): void {
    if (this.#admit(message)) this.#handle(message)
    this.#settle()
  }

  /**
   * Proposes an entry. A follower forwards the proposal to the leader. The result arrives in `Ready.proposals`. Each
   * `requestId` must be higher than all earlier ones.
   */
  propose(data: Uint8Array, requestId: number): void {
    const { outbox } = this.#context
    if (this.#leadership) {
      outbox.proposal({ requestId, ...this.#leadership.propose([data]) })
    } else if (this.#leader !== '') {
      this.#requests.propose(data, requestId)
    } else {
      outbox.proposal({ kind: 'refused', requestId, code: 'RAFT_NO_LEADER' })
    }
  }

  /** Proposes a membership change on the leader. Each member activates the change when it learns that the change is committed. */
  proposeConfChange(change: ConfChange): AppendResult {
    return this.#leadership?.proposeConfChange(change) ?? { kind: 'refused', code: 'RAFT_NOT_LEADER' }
  }

  /**
   * Starts a linearizable read. A follower asks the leader. The result arrives in `Ready.reads`. Each `requestId` must
   * be higher than all earlier ones.
   */
  readIndex(requestId: number): void {
    const { id, outbox } = this.#context
    if (this.#leadership) this.#leadership.readIndex(id, this.#requests.session, [requestId])
    else if (this.#leader !== '') this.#requests.readIndex(requestId)
    else outbox.read({ kind: 'refused', requestId, code: 'RAFT_NO_LEADER' })
  }

  /**
   * Starts to transfer the leadership to `to`. Returns undefined if the transfer has started, otherwise the reason why
   * it cannot. Until `to` leads or an election timeout has passed, the leader refuses proposals, and
   * `status().transferee` is `to`.
   */
  transferLeadership(to: RaftId): RefusalCode | undefined {
    return this.#leadership ? this.#leadership.transfer(to) : 'RAFT_NOT_LEADER'
  }

  /**
   * Call this when the process of `leader` has ended. For some time after the leader's last message, this member votes
   * for nobody else (Raft dissertation §4.2.3). This call ends that time, so that a new leader can be elected at once.
   */
  leaderLost(leader: RaftId): void {
    if (this.#role === 'follower' && this.#leader === leader) this.#lead('')
  }

  /**
   * Starts a pre-vote at once; leaders and learners ignore the call. After the loss of a leader, wait for a short
   * random time before the call, so that not all members campaign together. Repeat the call until there is a leader,
   * because members that have not noticed the loss yet ignore the pre-vote.
   */
  campaignNow(): void {
    if (this.#role !== 'leader') this.#campaign('pre-vote')
    this.#settle()
  }

  /** The commit index if some followers do not know it yet; otherwise 0. Pass it to `notifyCommit` after a short delay. */
  get unsentCommit(): number {
    return this.#leadership?.unsentCommit ?? 0
  }

  /**
   * Tells followers that entries up to `index` are committed, unless an append has told them already. Needed only with
   * `CoreLimits.delaysCommitNotify`.
   */
  notifyCommit(index: number): void {
    this.#leadership?.notifyCommit(index)
  }

  /** Call this when a message to `peer` was dropped, or the connection to `peer` has closed. */
  reportUnreachable(peer: RaftId): void {
    this.#leadership?.unreachable(peer)
  }

  /** Call this once for every install-snapshot message, when the transfer of the snapshot's content has ended. */
  reportSnapshot(peer: RaftId, ok: boolean): void {
    this.#leadership?.snapshotEnded(peer, ok)
  }

  /**
   * The next batch of work; undefined if there is none. Call this after each input, and process every returned batch.
   */
  ready(): Ready | undefined {
    if (this.#leadership) this.#leadership.flush()
    else if (this.#leader !== '') this.#requests.flush(this.#leader)
    const { log, limits, outbox, membership } = this.#context
    const entries = log.takeUnwritten()
    const snapshot = this.#restored
    const hardState = this.#changedHardState(entries.length > 0 || snapshot !== undefined)
    const softState = this.#changedSoftState()
    const conf = membership.conf === this.#lastConf ? undefined : membership.conf
    const committed = log.takeCommitted(limits.maxReadyBytes)
    const writes = hardState !== undefined || snapshot !== undefined || entries.length > 0
    if (!writes && committed.length === 0 && outbox.empty && !softState && !conf) return undefined
    this.#restored = undefined
    this.#lastHardState = hardState ?? this.#lastHardState
    this.#lastSoftState = softState ?? this.#lastSoftState
    this.#lastConf = membership.conf
    const seq = this.#writes.nextSeq()
    const said = outbox.take()
    const mustPersist = writes || (said.messagesAfterPersist.length > 0 && !this.#writes.empty)
    if (mustPersist) {
      const logEnd = entries.length > 0 || snapshot ? log.lastIndex : 0
      this.#writes.push({ seq, logEnd, ownVoteTerm: hardState?.vote === this.#context.id ? hardState.term : 0 })
    } else {
      said.messages.push(...said.messagesAfterPersist.splice(0))
    }
    return { seq, mustPersist, hardState, snapshot, entries, committed, softState, conf, ...said }
  }

  /** Call this when the batch `seq` and all earlier batches are on disk. */
  persisted(seq: number): void {
    for (const write of this.#writes.takeUpTo(seq)) {
      this.#context.log.written(write.logEnd)
      if (this.#role === 'candidate' && write.ownVoteTerm === this.#context.ballot.term) {
        this.#tally(this.#election.record(this.#context.id, true))
      }
    }
    this.#leadership?.commit()
    this.#settle()
  }

  /** Call this when the state machine has applied all entries up to `index`. */
  applied(index: number): void {
    this.#context.log.appliedTo(index)
    this.#context.membership.appliedTo(index)
  }

  /**
   * The metadata for a snapshot of the current state machine. Call `StateMachine.snapshot()` in the same turn of the
   * event loop, so that both belong to the same state. Undefined while a received snapshot is replacing the state.
   */
  snapshotMeta(): SnapshotMeta | undefined {
    const { log, membership } = this.#context
    const term = log.termAt(log.applied)
    return term === undefined ? undefined : { index: log.applied, term, conf: membership.appliedConf }
  }

  /**
   * Removes entries before `firstKept` from memory. Call this when `snapshot`, which contains these entries, is
   * durable. The driver decides which entries stay on disk.
   */
  compact(snapshot: SnapshotMeta, firstKept: number): void {
    this.#context.log.compact(snapshot, firstKept)
  }

  /** Role, term and leader: a cheaper alternative to `status`, for code that runs with every proposal. */
  softState(): SoftState {
    return { role: this.#role, term: this.#context.ballot.term, leader: this.#leader }
  }

  status(): CoreStatus {
    const { id, ballot, log, membership } = this.#context
    return {
      ...this.softState(),
      retired: !this.#leadership && membership.wasRemoved(id) && !this.#mayLead(),
      id,
      vote: ballot.vote,
      commit: log.commit,
      applied: log.applied,
      firstIndex: log.firstIndex,
      lastIndex: log.lastIndex,
      logBytes: log.sizeBytes,
      conf: membership.conf,
      transferee: this.#leadership?.transferee ?? '',
      peers: this.#leadership?.peers ?? [],
    }
  }

  /**
   * Compares the message's term with this member's term (Raft paper §5.1). Returns false if the message needs no
   * further handling.
   */
  #admit(message: Message): boolean {
    const { ballot } = this.#context
    if (message.term === ballot.term) return true
    if (message.term < ballot.term) {
      this.#answerStale(message)
      return false
    }
    if (message.kind === 'vote') {
      const lease = this.#role === 'leader' || (this.#leader !== '' && this.#election.leaseHolds)
      if (lease && !message.transfer) return false
      if (message.pre) return true // a pre-vote asks about a term that has not begun, so this member's own term stays
    }
    if (message.kind === 'vote-reply' && message.pre && message.granted) return true
    this.#follow(fromLeader(message) ? message.from : '', message.term)
    return true
  }

  /** Tells the sender the current term: a leader of an older term steps down, and a candidate catches up. */
  #answerStale(message: Message): void {
    const { outbox } = this.#context
    switch (message.kind) {
      case 'append':
      case 'heartbeat':
      case 'install-snapshot':
        outbox.send(message.from, { kind: 'append-reply', index: 0, reject: true, hintIndex: 0, hintTerm: 0 })
        break
      case 'vote':
        outbox.send(message.from, { kind: 'vote-reply', pre: message.pre, granted: false })
        break
      case 'propose':
      case 'read-index':
        this.#refuseForwarded(message)
        break
      case 'append-reply':
      case 'heartbeat-reply':
      case 'vote-reply':
      case 'timeout-now':
      case 'propose-reply':
      case 'read-index-reply':
        break
    }
  }

  #handle(message: Message): void {
    switch (message.kind) {
      case 'append':
        this.#heard(message.from)
        this.#append(message)
        break
      case 'heartbeat':
        this.#heard(message.from)
        this.#heartbeat(message)
        break
      case 'install-snapshot':
        this.#heard(message.from)
        this.#install(message.from, message.meta)
        break
      case 'timeout-now':
        this.#campaign('transfer')
        break
      case 'append-reply':
        this.#leadership?.appendReply(message)
        break
      case 'heartbeat-reply':
        this.#leadership?.heartbeatReply(message)
        break
      case 'vote':
        this.#election.answer(message, this.#leader)
        break
      case 'vote-reply':
        this.#voteReply(message)
        break
      case 'propose':
      case 'read-index':
        this.#forwarded(message)
        break
      case 'propose-reply':
        this.#requests.proposeReply(message)
        break
      case 'read-index-reply':
        this.#requests.readIndexReply(message)
        break
    }
  }

  /** A message of the current term's leader has arrived: follows this leader and restarts the election timeout. */
  #heard(leader: RaftId): void {
    assert(this.#role !== 'leader', `two leaders in term ${this.#context.ballot.term}: this one and ${leader}`)
    if (this.#role !== 'follower' || this.#leader !== leader) this.#follow(leader)
    this.#election.heardLeader()
  }

  /** Handles a heartbeat. Its commit index never exceeds what this member has acknowledged, so a shorter log means lost data. */
  #heartbeat({ from, term, commit, readContext }: MessageOf<'heartbeat'>): void {
    const { log, outbox } = this.#context
    if (commit > log.lastIndex) throw forgotten(commit)
    this.#acknowledged = { term, index: commit }
    // Take over the commit index only if the last entry is from this term. Otherwise the log may have been reverted (for example by a VM
    // snapshot) and differ from the leader's.
    if (log.lastTerm === term) {
      log.commitTo(commit)
      this.#guard.end()
    }
    outbox.send(from, { kind: 'heartbeat-reply', readContext })
  }

  #append({ from, term, prevIndex, prevTerm, entries, commit }: MessageOf<'append'>): void {
    const { log, outbox } = this.#context
    const accept = (index: number) =>
      outbox.sendAfterPersist(from, { kind: 'append-reply', index, reject: false, hintIndex: 0, hintTerm: 0 })
    if (prevIndex < log.commit) {
      accept(log.commit) // committed entries are equal in all logs, so they need no comparison
      return
    }
    const last = log.appendAfter(prevIndex, prevTerm, entries)
    if (last === undefined) {
      if (term === this.#acknowledged.term && prevIndex <= this.#acknowledged.index) throw forgotten(prevIndex)
      const hint = log.lastAgreeing(prevIndex, prevTerm)
      const body = { kind: 'append-reply', index: prevIndex, reject: true } as const
      outbox.send(from, { ...body, hintIndex: hint.index, hintTerm: hint.term })
      return
    }
    this.#writes.cutAfter(log.writing)
    log.commitTo(Math.min(commit, last))
    if (log.lastTerm === term && last >= commit) this.#guard.end()
    accept(last)
  }

  #install(from: RaftId, meta: SnapshotMeta): void {
    const { log, outbox, rules, membership } = this.#context
    const wanted = rules.mayRestore(meta.index, log.commit)
    if (wanted && log.termAt(meta.index) === meta.term) {
      log.commitTo(meta.index) // the log already contains the snapshot's entries
    } else if (wanted) {
      log.restore(meta)
      membership.restore(meta)
      this.#writes.cutAfter(0)
      this.#restored = meta
    }
    outbox.sendAfterPersist(from, { kind: 'append-reply', index: log.commit, reject: false, hintIndex: 0, hintTerm: 0 })
  }

  #voteReply({ pre, granted, from, term }: MessageOf<'vote-reply'>): void {
    if (this.#role !== (pre ? 'pre-candidate' : 'candidate')) return
    // Ignore a late reply to an earlier pre-vote. A grant repeats the term of its request, which is now this member's term plus one.
    if (pre && granted && term !== this.#context.ballot.term + 1) return
    this.#tally(pre ? this.#election.recordPreVote(from, granted) : this.#election.record(from, granted))
  }

  #forwarded(message: MessageOf<'propose'> | MessageOf<'read-index'>): void {
    const { from, session, requestIds } = message
    if (!this.#leadership) {
      this.#refuseForwarded(message)
    } else if (message.kind === 'read-index') {
      this.#leadership.readIndex(from, session, requestIds)
    } else {
      const result = this.#leadership.proposeForwarded(from, session, requestIds, message.proposals)
      if (result === undefined) return
      const { index, code } =
        result.kind === 'appended' ? { index: result.index, code: '' as const } : { index: 0, code: result.code }
      this.#context.outbox.send(from, { kind: 'propose-reply', session, requestIds, index, code })
    }
  }

  /**
   * Answers a forwarded request on a member that does not lead. The answer says that the result is unknown, because the message may be a
   * late copy of a request that was accepted earlier.
   */
  #refuseForwarded({ kind, from, session, requestIds }: MessageOf<'propose'> | MessageOf<'read-index'>): void {
    const code = 'RAFT_LEADER_CHANGED'
    if (kind === 'read-index') refuseReads(this.#context, from, session, requestIds, code)
    else this.#context.outbox.send(from, { kind: 'propose-reply', session, requestIds, index: 0, code })
  }

  #campaign(campaign: Campaign): void {
    const { id, ballot } = this.#context
    if (this.#leadership || !this.#mayLead()) return
    this.#lead('')
    this.#election.reset()
    if (campaign === 'pre-vote') {
      this.#role = 'pre-candidate'
      this.#election.ask(true, false)
      this.#tally(this.#election.recordPreVote(id, true))
      return
    }
    this.#role = 'candidate'
    ballot.advance(ballot.term + 1)
    ballot.cast(id) // the vote counts once it is durable: see persisted()
    this.#election.ask(false, campaign === 'transfer')
  }

  #mayLead(): boolean {
    const { id, log, membership } = this.#context
    // A received snapshot that is not on disk yet could be lost in a crash. Until it is on disk, this member does not
    // campaign.
    if (log.durable < log.snapshot.index) return false
    // A member that has just lost its vote may still lead while its log has uncommitted entries. Until the other
    // members learn of the change, they still need its vote (Raft dissertation §4.2.2).
    return membership.isVoter(id) || (membership.lostVote(id) && log.lastIndex > log.commit)
  }

  #tally(result: VoteResult): void {
    if (result === 'pending') return
    if (result === 'lost') this.#follow('')
    else if (this.#role === 'pre-candidate') this.#campaign('vote')
    else {
      this.#role = 'leader'
      this.#guard.end()
      this.#lead(this.#context.id)
      this.#leadership = new Leadership(this.#context)
    }
  }

  #follow(leader: RaftId | '', term = this.#context.ballot.term, handOver = false): void {
    this.#leadership?.end(handOver)
    this.#leadership = undefined
    if (term > this.#context.ballot.term) this.#context.ballot.advance(term)
    this.#role = 'follower'
    this.#lead(leader)
    this.#election.reset()
  }

  #lead(leader: RaftId | ''): void {
    if (leader === this.#leader) return
    this.#leader = leader
    if (leader !== '') this.#timeoutsSkipped = 0
    this.#requests.leaderChanged()
  }

  /** Runs after every input: activates committed membership changes, which may allow further commits. */
  #settle(): void {
    const { id, membership } = this.#context
    while (membership.activate()) this.#leadership?.confChanged()
    if (!this.#leadership) return
    this.#leadership.leaveJoint()
    if (!membership.isVoter(id) && this.#leadership.settled) this.#follow('', undefined, true)
  }

  #changedSoftState(): SoftState | undefined {
    const now = this.softState()
    const last = this.#lastSoftState
    return now.role !== last.role || now.term !== last.term || now.leader !== last.leader ? now : undefined
  }

  /**
   * Returns the term, vote and commit index if they must be written. A new commit index alone is not written, because the leader sends it
   * again after a restart. But it goes with every other write: a member that has stored a membership change must know after a restart that
   * the previous change is committed.
   */
  #changedHardState(writes: boolean): HardState | undefined {
    const { ballot, log } = this.#context
    const last = this.#lastHardState
    const changed = ballot.term !== last.term || ballot.vote !== last.vote || (writes && log.commit !== last.commit)
    return changed ? { term: ballot.term, vote: ballot.vote, commit: log.commit } : undefined
  }
}

function forgotten(index: number): Error {
  return stateLost(
    `it lacks entry ${index}, which it has acknowledged, so its disk or machine was set back to an earlier time`,
  )
}

function fromLeader(message: Message): boolean {
  return message.kind === 'append' || message.kind === 'heartbeat' || message.kind === 'install-snapshot'
}
