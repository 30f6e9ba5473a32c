// Decides from the store's node record whether a node with a verified certificate may access a path.

import type { PeerIdentity } from '../../lib/net/connection.ts'
import type { Refusal } from '../../lib/net/ws-connection.ts'
import type { StoreView } from '../store/types.ts'

/** `node`: any node of the cluster; `manager`: any manager; `raft`: any manager, for consensus. */
export type Access = 'node' | 'manager' | 'raft'

/**
 * Returns the reason to refuse the node; undefined if the node has access.
 * @param current whether the store is up to date: this manager leads, or has applied all that its leader has committed. An outdated store
 *   may not know a new manager, which may even be the leader that sends the missing entries. So while the store is outdated, a manager's
 *   certificate alone is enough for `raft`. The caller checks again once the store is up to date.
 */
export function authorizeNode(
  view: StoreView,
  identity: PeerIdentity,
  access: Access,
  current: boolean,
): Refusal | undefined {
  const cluster = view.cluster()
  if (cluster && cluster.id !== identity.clusterId)
    return refusal('untrusted', 'the certificate belongs to another cluster', false)
  if (access !== 'node' && identity.role !== 'manager')
    return refusal('role', `node ${identity.nodeId} is not a manager`, false)
  if (access === 'raft' && (!cluster || !current)) return undefined
  const node = view.get('node', identity.nodeId)
  if (!node)
    return current
      ? refusal('removed', `node ${identity.nodeId} is not part of the cluster any more`, false)
      : refusal(
          'unknown-node',
          `this manager does not know node ${identity.nodeId}, perhaps because it has not caught up yet`,
          true,
        )
  if (access !== 'node' && node.role !== 'manager')
    return refusal('role', `node ${identity.nodeId} is not a manager`, !current)
  return undefined
}

function refusal(reason: string, message: string, retryable: boolean): Refusal {
  return { status: 403, reason, message, retryable }
}

/**
 * Confirms that a node is really absent from the store, because a node that is told it was removed deletes its containers. A follower that
 * is catching up may not have seen the node's join yet. So it relies only on a linearizable read that began after the node's request.
 */
export class AbsentNodes {
  readonly #readIndex: () => Promise<unknown>
  /** by node id: false while the linearizable read for that node is under way, true after it */
  readonly #isConfirmed = new Map<string, boolean>()

  constructor(readIndex: () => Promise<unknown>) {
    this.#readIndex = readIndex
  }

  /** Call this for a node that is not in the store. The first call starts the read and returns false; the node then retries. */
  isConfirmed(nodeId: string): boolean {
    const known = this.#isConfirmed.get(nodeId)
    if (known !== undefined) return known
    this.#isConfirmed.set(nodeId, false)
    this.#readIndex().then(
      () => this.#isConfirmed.set(nodeId, true),
      () => this.#isConfirmed.delete(nodeId),
    )
    return false
  }
}
