// The input and output types of the core: options, Ready batches and status.

import type { Random } from '../lib/random.ts'
import type { SafetyRules } from './rules.ts'
import type {
  ConfState,
  Entry,
  HardState,
  Message,
  ProgressState,
  RaftId,
  RefusalCode,
  Role,
  SnapshotMeta,
  StoredState,
} from './types.ts'

/** The core has no clock: all durations are numbers of `tick()` calls. */
export interface CoreLimits {
  /**
   * A follower that hears nothing from a leader campaigns after a random number of ticks, from `electionTicks` to twice
   * as many.
   */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /** how long a member waits for the other voters after its start, before it votes without them (start-guard.ts) */
  readonly startWaitTicks: number
  /** maximum size of the entries in one append message; a larger entry is sent alone */
  readonly maxMessageBytes: number
  /** maximum number of unanswered appends to one follower */
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
  /** maximum size of the uncommitted entries; above it, a leader refuses proposals with RAFT_BACKPRESSURE */
  readonly maxUncommittedBytes: number
  /** maximum size of the committed entries in one Ready, so that applying them takes a short time */
  readonly maxReadyBytes: number
  /** maximum number of waiting reads; a separate limit of the same size applies to forwarded proposals */
  readonly maxPendingRequests: number
  /**
   * True: the leader tells followers of a commit only with the next append or heartbeat, or when the driver calls
   * `notifyCommit`. False: it tells them at once, in a separate message.
   */
  readonly delaysCommitNotify: boolean
}

export interface CoreOptions {
  readonly id: RaftId
  readonly random: Random
  readonly stored: StoredState
  /** default: DEFAULT_LIMITS, which assume a tick of 100 ms */
  readonly limits?: Partial<CoreLimits>
  /** default: SAFETY_RULES; only tests change them */
  readonly rules?: SafetyRules
}

/**
 * The core's answer to `propose` with the same `requestId`. `appended` does not mean committed: that is certain only
 * when the entry with this `index` and `term` is applied.
 */
export type ProposalResult =
  | { readonly kind: 'appended'; readonly requestId: number; readonly index: number; readonly term: number }
  | { readonly kind: 'refused'; readonly requestId: number; readonly code: RefusalCode }

/**
 * The core's answer to `readIndex` with the same `requestId`. `confirmed` means: when the state machine has applied the
 * entry at `index`, it contains every write that was acknowledged before the read.
 */
export type ReadResult =
  | { readonly kind: 'confirmed'; readonly requestId: number; readonly index: number }
  | { readonly kind: 'refused'; readonly requestId: number; readonly code: RefusalCode }

export interface SoftState {
  readonly role: Role
  readonly term: number
  /** the id of the known leader; empty if none is known */
  readonly leader: RaftId | ''
}

/**
 * One batch of work for the driver. The driver may take the next batch while it still writes this one, but it must
 * write and apply all batches in the order of `seq`.
 *
 * 1. Send `messages` at once, without waiting for the write (Raft dissertation §10.2.1).
 * 2. If `mustPersist`: write `snapshot`, `hardState` and `entries` to disk as one atomic, synced batch. `snapshot`
 *   replaces the whole log; its content has already been received. `entries` replace all stored entries from
 *   `entries[0].index` on. Then send `messagesAfterPersist` and call `core.persisted(seq)`. `mustPersist` can be true
 *   although there is nothing to write: `messagesAfterPersist` then wait for the writes of earlier batches.
 * 3. Apply `snapshot`, then the entries in `committed`, and report the progress with `core.applied(index)`. `snapshot`
 *   may be loaded only after this batch is written. `committed` need not wait for that, because its entries are already
 *   on disk. The core itself applies entries of the kind `config`; the driver only reports them as applied.
 *
 * After the driver has passed an install-snapshot message to `step`, the next Ready contains the snapshot if the core
 * needs it. Otherwise the driver discards the received content.
 */
export interface Ready {
  /** the number of this batch; batches are numbered from 1, without gaps */
  readonly seq: number
  readonly mustPersist: boolean
  readonly hardState: HardState | undefined
  readonly snapshot: SnapshotMeta | undefined
  readonly entries: readonly Entry[]
  readonly messages: readonly Message[]
  readonly messagesAfterPersist: readonly Message[]
  readonly committed: readonly Entry[]
  readonly proposals: readonly ProposalResult[]
  readonly reads: readonly ReadResult[]
  /** the new role, term and leader; undefined if they have not changed since the last batch */
  readonly softState: SoftState | undefined
  /** the active configuration with all members' addresses; undefined if unchanged */
  readonly conf: ConfState | undefined
}

export interface PeerStatus {
  readonly id: RaftId
  readonly state: ProgressState
  readonly match: number
  readonly next: number
  readonly recentlyActive: boolean
}

export interface CoreStatus extends SoftState {
  readonly id: RaftId
  readonly vote: RaftId | ''
  /**
   * True if this member was removed and may stop. A removed member must continue until the other members can elect a
   * leader without its vote.
   */
  readonly retired: boolean
  readonly commit: number
  readonly applied: number
  readonly firstIndex: number
  readonly lastIndex: number
  /** size of the log in memory: all entries since the last compaction */
  readonly logBytes: number
  readonly conf: ConfState
  /** target of a leadership transfer in progress; otherwise empty */
  readonly transferee: RaftId | ''
  /** on a leader, the other members; otherwise empty */
  readonly peers: readonly PeerStatus[]
}

export const DEFAULT_LIMITS: CoreLimits = {
  electionTicks: 10,
  heartbeatTicks: 2,
  startWaitTicks: 0,
  maxMessageBytes: 1024 * 1024,
  maxInflightMessages: 256,
  maxInflightBytes: 8 * 1024 * 1024,
  maxUncommittedBytes: 32 * 1024 * 1024,
  maxReadyBytes: 1024 * 1024,
  maxPendingRequests: 16_384,
  delaysCommitNotify: false,
}
