// The interface of RaftNode: options with defaults, the state machine, status and events.

import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { CoreLimits } from './core-types.ts'
import type { RaftStorage } from './raft-storage.ts'
import type { RaftTransport } from './transport.ts'
import { type ConfState, MAX_ENTRY_BYTES, type ProgressState, type RaftId, type Role } from './types.ts'

export interface StateMachine<Result> {
  /**
   * Applies a committed entry. Called once for each entry, in order, on every member. It must be synchronous and return
   * a result for every entry; an exception stops the node.
   */
  apply(entry: { readonly index: number; readonly term: number; readonly data: Uint8Array }): Result
  /**
   * Captures the current state before it returns. The state is encoded later, while the caller reads the chunks and
   * applies further entries. So encoding a chunk may take at most 20 ms, and a chunk may have at most 1 MiB. `restore`
   * gets the same chunks.
   */
  snapshot(): AsyncIterable<Uint8Array>
  /**
   * Replaces the whole state by a snapshot. No entry is applied until the promise resolves. An exception stops the
   * node.
   */
  restore(chunks: AsyncIterable<Uint8Array>): Promise<void>
}

export interface RaftConfig {
  /**
   * Length of one tick. The core counts all durations in ticks. With the defaults, an election starts after 1 to 2 s
   * without a leader.
   */
  readonly tickMs: number
  /** A snapshot is taken after this many entries, or earlier if the log has grown by `snapshotLogBytes` (more for a large state). */
  readonly snapshotInterval: number
  readonly snapshotLogBytes: number
  /**
   * For a large state, the log may grow to a multiple of the last snapshot's size before the next snapshot. Because the log is held in
   * memory, that allowance is capped at this many bytes or at the snapshot's size, whichever is larger.
   */
  readonly largeLogBytes: number
  /**
   * how many entries before a snapshot stay in the log for slow followers; fewer if they are larger than `keepBytes`
   */
  readonly keepEntries: number
  readonly keepBytes: number
  /** how long the node applies entries before it pauses, so that other work can run */
  readonly applySliceMs: number
  /** after this time, an unanswered proposal or read fails */
  readonly requestTimeoutMs: number
  /**
   * Maximum number of open proposals; further ones fail with PROPOSAL_QUEUE_FULL. This limits the work in one turn of
   * the event loop.
   */
  readonly maxPendingProposals: number
  /**
   * How long the leader waits before it tells followers of a commit in a separate message; 0: it tells them at once.
   * The next append often tells them earlier. Reads do not wait for it.
   */
  readonly commitNotifyDelayMs: number
  /** random delay between the end of the leader's process and this node's first attempt to replace it */
  readonly leaderLossJitterMs: readonly [min: number, max: number]
  readonly limits: Partial<CoreLimits>
}

export const DEFAULT_RAFT_CONFIG: RaftConfig = {
  tickMs: 100,
  snapshotInterval: 10_000,
  snapshotLogBytes: 64 * 1024 * 1024,
  largeLogBytes: 128 * 1024 * 1024,
  keepEntries: 500,
  keepBytes: 8 * 1024 * 1024,
  applySliceMs: 10,
  requestTimeoutMs: 10_000,
  maxPendingProposals: 4_096,
  commitNotifyDelayMs: 10,
  leaderLossJitterMs: [10, 60],
  limits: {},
}

/**
 * The maximum size of a proposal's data. It is lower than the maximum size of an entry, because an entry also contains
 * the proposal's session and request id.
 */
export const MAX_PROPOSAL_BYTES = MAX_ENTRY_BYTES - 64

export interface RaftNodeOptions<Result> {
  readonly id: RaftId
  /** true if this member has stored state before, so that an empty storage means data loss */
  readonly hasJoined?: boolean | undefined
  /** the member's durable state; the RaftNode opens and closes it */
  readonly storage: RaftStorage
  readonly stateMachine: StateMachine<Result>
  /** the connections to the other members; the RaftNode starts and closes them */
  readonly transport: RaftTransport
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  /** default: DEFAULT_RAFT_CONFIG */
  readonly config?: Partial<RaftConfig>
}

export interface PeerProgress {
  readonly id: RaftId
  readonly state: ProgressState
  /** the last entry that the peer's log is known to contain */
  readonly match: number
  readonly recentActive: boolean
}

export interface RaftNodeStatus {
  readonly id: RaftId
  readonly role: Role
  readonly term: number
  readonly leader: RaftId | undefined
  readonly leaderAddress: string | undefined
  /** the term in which this node leads, set when the `leadership` event is sent; undefined if it does not lead */
  readonly leadsInTerm: number | undefined
  readonly commit: number
  readonly applied: number
  readonly firstIndex: number
  readonly lastIndex: number
  readonly conf: ConfState
  /** on a leader, the other members; otherwise empty */
  readonly peers: readonly PeerProgress[]
}

export type RaftNodeEvent =
  /**
   * `isLeader` is true when this node leads and has applied the first entry of `term`: its state machine is then
   * complete, and it accepts proposals. `isLeader` is false when this leadership has ended.
   */
  | { readonly kind: 'leadership'; readonly isLeader: boolean; readonly term: number }
  /**
   * The leader that this node knows has changed. This event serves to redirect clients; the leader may have stopped
   * already.
   */
  | {
      readonly kind: 'leader'
      readonly leader: RaftId | undefined
      readonly address: string | undefined
      readonly term: number
    }
  | { readonly kind: 'membership'; readonly conf: ConfState }
  /** This node is no longer a member: it has applied its removal. */
  | { readonly kind: 'removed' }
  /**
   * The member `by` refuses connections of this node, for example because this node was removed and has not learned of
   * it.
   */
  | { readonly kind: 'forbidden'; readonly by: RaftId }
