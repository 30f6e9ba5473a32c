// Keeps managers below `OLDEST_LEVEL` out of this manager's consensus. To Raft that is a partition, which is always safe: the side with a
// majority goes on, an older manager never leads a newer one, and never gets an entry that it would misread.

import { OLDEST_VERSION, TWO_WAYS } from '../../api/cluster/oldest-version.ts'
import { OLDEST_LEVEL } from '../../api/feature-levels.ts'
import type { Node } from '../../api/objects.ts'
import type { Log } from '../../lib/log.ts'
import type { PeerLevels } from '../../raft/connection-raft-transport.ts'
import type { StoreView } from '../store/types.ts'
import { nodeOfRaftId } from './node-of-raft-id.ts'

export interface PeerFloorOptions {
  /** the level of this manager */
  readonly featureLevel: number
  readonly view: () => StoreView
  /** The node with which this node's worker has a session. That leader is new enough, or the worker would have declined it. */
  readonly sessionLeaderId: () => string | undefined
  readonly log: Log
}

export class PeerFloor implements PeerLevels {
  readonly own: number
  readonly #options: PeerFloorOptions
  readonly #logged = new Set<string>()

  constructor(options: PeerFloorOptions) {
    this.#options = options
    this.own = options.featureLevel
  }

  /**
   * 0.9.0 announces no level, like all versions before it, so such a member is judged by its record. This manager's copy of that record may
   * be from before the member's upgrade; the worker's session then gets it out of its isolation.
   */
  admits(member: string, announced: number | undefined): boolean {
    const { view, sessionLeaderId } = this.#options
    const nodeId = nodeOfRaftId(member)
    if (announced !== undefined) return announced >= OLDEST_LEVEL
    return !hasOldRecord(view().get('node', nodeId)) || nodeId === sessionLeaderId()
  }

  ignored(member: string): void {
    if (this.#logged.has(member)) return
    this.#logged.add(member)
    const reason = `its swarmd is older than ${OLDEST_VERSION}. ${TWO_WAYS}`
    this.#options.log.warn({ nodeId: nodeOfRaftId(member), reason }, 'this manager does not work with another one')
  }
}

/** Whether the node is a manager whose last report came from a swarmd below `OLDEST_LEVEL`. */
export function hasOldRecord(node: Node | undefined): boolean {
  return node?.manager !== undefined && node.manager.featureLevel < OLDEST_LEVEL
}
