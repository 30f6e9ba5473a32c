// On the leader: adds managers to the consensus group, updates and removes them, and keeps their nodes' records in step with that group.

import type { Node } from '../../api/objects.ts'
import { poll } from '../../lib/async/poll.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { RaftNode } from '../../raft/raft-node.ts'
import { updateNode } from '../store/node-writer.ts'
import type { Proposer, StoreView } from '../store/types.ts'
import { admitLevel } from './feature-level.ts'
import { nodeOfRaftId } from './node-of-raft-id.ts'
import { hasOldRecord } from './peer-floor.ts'

/** What a manager tells the leader about itself when it joins the consensus group or reconnects. */
export interface MemberRequest {
  readonly nodeId: string
  readonly raftId: string
  /** host:port */
  readonly address: string
  readonly featureLevel: number
}

export interface RaftMembersOptions {
  readonly raft: Pick<RaftNode<unknown>, 'status' | 'changeMembership'>
  readonly store: StoreView
  readonly proposer: Proposer
  readonly clock: Clock
  readonly log: Log
}

/**
 * How long a new member may take to catch up with the log. After this time its request to join fails, and it asks
 * again.
 */
const CATCH_UP_TIMEOUT_MS = 60_000
const CATCH_UP_POLL_MS = 20
/** A learner that is at most this many entries behind counts as caught up. */
const CATCH_UP_ENTRIES = 100

export class RaftMembers {
  readonly #options: RaftMembersOptions

  constructor(options: RaftMembersOptions) {
    this.#options = options
  }

  /**
   * Makes the calling manager a voter of the consensus group, and resolves when it is one. The caller
   * must have a manager's certificate and already run its Raft member.
   * @throws {CodedError} NODE_FORBIDDEN, NO_LEADER …
   */
  add(member: MemberRequest): Promise<void> {
    return repeatable(() => this.#add(member))
  }

  async #add(member: MemberRequest): Promise<void> {
    const node = this.#options.store.get('node', member.nodeId)
    if (node?.role !== 'manager' || node.spec.Role !== 'manager' || nodeOfRaftId(member.raftId) !== member.nodeId) {
      throw new CodedError('NODE_FORBIDDEN', `node ${member.nodeId} is not a manager`)
    }
    admitLevel(this.#options.store, member.featureLevel)
    const { raftId, address } = member
    // The node may still have an old Raft member: from before it lost its disk or its role, or from an interrupted
    // join.
    const stale = this.#options.raft
      .status()
      .conf.members.filter(({ id }) => nodeOfRaftId(id) === node.id && id !== raftId)
    for (const { id } of stale) await this.remove(id)
    const conf = this.#options.raft.status().conf
    if (!conf.voters.includes(raftId)) {
      if (!conf.learners.includes(raftId)) {
        await this.#options.raft.changeMembership({ steps: [{ kind: 'add-learner', member: { id: raftId, address } }] })
      }
      await this.#caughtUp(raftId)
      await this.#options.raft.changeMembership({ steps: [{ kind: 'add-voter', member: { id: raftId, address } }] })
    }
    try {
      await this.#record(member, (current, manager) => ({ ...current, manager }))
    } catch (error) {
      // The cluster's feature level has risen while the member caught up.
      if (errorCode(error) === 'FEATURE_LEVEL') await this.remove(raftId)
      throw error
    }
  }

  /** A running manager reports its address and feature level, which go into the node's record. */
  refresh(member: MemberRequest): Promise<void> {
    return repeatable(() => this.#refresh(member))
  }

  async #refresh(member: MemberRequest): Promise<void> {
    const { raftId, address, featureLevel } = member
    // A manager that has missed the upgrade asks whenever it has no leader. It should log the reason and wait, not end and restart.
    admitLevel(this.#options.store, featureLevel, hasOldRecord(this.#options.store.get('node', member.nodeId)))
    const known = this.#options.raft.status().conf.members.find((entry) => entry.id === raftId)
    if (!known)
      throw new CodedError('MEMBER_REMOVED', 'this manager was removed from the consensus group while it was offline')
    if (known.address !== address) {
      await this.#options.raft.changeMembership({ steps: [{ kind: 'update', member: { id: raftId, address } }] })
    }
    await this.#record(member, (node, manager) =>
      node.manager?.raftId === raftId &&
      (node.manager.address !== address || node.manager.featureLevel !== manager.featureLevel)
        ? { ...node, manager }
        : undefined,
    )
    this.#options.log.info({ nodeId: member.nodeId, address, featureLevel }, 'a manager has reconnected')
  }

  #record(
    { nodeId, raftId, address, featureLevel }: MemberRequest,
    change: (node: Node, record: NonNullable<Node['manager']>) => Node | undefined,
  ): Promise<void> {
    const { store, proposer } = this.#options
    const withRecord = (node: Node): Node | undefined => change(node, { raftId, address, featureLevel })
    return updateNode(store, proposer, nodeId, withRecord, () => admitLevel(store, featureLevel))
  }

  /**
   * Removes a node that leaves the cluster from the consensus group. The node's record stays in the store, with the role
   * `worker`.
   */
  release(member: Pick<MemberRequest, 'nodeId' | 'raftId'>): Promise<void> {
    return repeatable(() => this.#release(member))
  }

  async #release(member: Pick<MemberRequest, 'nodeId' | 'raftId'>): Promise<void> {
    if (nodeOfRaftId(member.raftId) !== member.nodeId) {
      throw new CodedError('NODE_FORBIDDEN', `node ${member.nodeId} must not act for another node`)
    }
    await this.remove(member.raftId)
    await updateNode(this.#options.store, this.#options.proposer, member.nodeId, (node) => ({
      ...node,
      manager: undefined,
      role: 'worker',
      spec: { ...node.spec, Role: 'worker' },
    }))
  }

  /** Removes a Raft member, if it still is one, and leaves its node's record as it is. */
  async remove(raftId: string): Promise<void> {
    if (!this.#options.raft.status().conf.members.some((member) => member.id === raftId)) return
    await this.#options.raft.changeMembership({ steps: [{ kind: 'remove', id: raftId }] })
  }

  async #caughtUp(raftId: string): Promise<void> {
    const hasCaughtUp = await poll(
      this.#options.clock,
      { everyMs: CATCH_UP_POLL_MS, withinMs: CATCH_UP_TIMEOUT_MS },
      () => {
        const { role, peers, lastIndex } = this.#options.raft.status()
        if (role !== 'leader')
          throw new CodedError('NOT_LEADER', 'this manager is no longer the leader', { retryable: true })
        const peer = peers.find((entry) => entry.id === raftId)
        return peer && peer.match > 0 && peer.match + CATCH_UP_ENTRIES >= lastIndex
      },
    )
    if (hasCaughtUp) return
    throw new CodedError(
      'MEMBER_UNREACHABLE',
      `the leader cannot reach the new manager ${nodeOfRaftId(raftId)}: is its control port open?`,
      { retryable: true },
    )
  }
}

/** Runs `change`, which must be idempotent. If its outcome is unknown, the error is marked as retryable. */
async function repeatable(change: () => Promise<void>): Promise<void> {
  try {
    await change()
  } catch (error) {
    if (errorCode(error) !== 'PROPOSAL_UNKNOWN') throw error
    throw new CodedError('PROPOSAL_UNKNOWN', errorMessage(error), { retryable: true, cause: error })
  }
}
