// How this machine leaves its cluster, and the data that holds it back.

import type { HoldJson } from '../../../api/retirement.ts'
import type { OwnData } from '../../../worker/tasks/own-data.ts'

export interface RetirementAccess {
  leave(force: boolean): Promise<void>
  /** Asks the managers which volumes need this node. @throws {CodedError} NO_MANAGER (retryable), NOT_IN_SWARM */
  ownHolds(): Promise<readonly HoldJson[]>
  /** As `ownHolds`, from the leader and with the progress of moves. */
  ownProgress(): Promise<readonly HoldJson[]>
  /** The data that this node takes for needed, without asking a manager. @throws {CodedError} NOT_IN_SWARM */
  ownData(): Promise<readonly OwnData[]>
}
