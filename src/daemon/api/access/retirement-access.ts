// How this machine leaves its cluster, and which volumes prevent it from leaving.

import type { HoldJson } from '../../../api/retirement.ts'
import type { OwnData } from '../../../worker/tasks/own-data.ts'

export interface RetirementAccess {
  leave(force: boolean): Promise<void>
  /**
   * Asks the managers for this node's "holds": its volumes that services still need.
   * @throws {CodedError} NO_MANAGER (retryable), NOT_IN_SWARM
   */
  ownHolds(): Promise<readonly HoldJson[]>
  /** Like `ownHolds`, but asks the leader, which also reports the progress of volume moves. */
  ownProgress(): Promise<readonly HoldJson[]>
  /**
   * The volumes and bind mounts on this node that services may still need, as estimated from the node's own tasks without a manager.
   * @throws {CodedError} NOT_IN_SWARM
   */
  ownData(): Promise<readonly OwnData[]>
}
