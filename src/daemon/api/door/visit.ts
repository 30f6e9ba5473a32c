// A request that the door has let in.

import type { Rights } from '../../../api/people/rights.ts'
import type { ClusterState } from '../node-state.ts'
import type { Arrival } from './arrival.ts'
import type { NamedRequest } from './request-table.ts'
import type { Trail } from './trail.ts'

export interface Visit extends Arrival, NamedRequest {
  /** the caller's rights when he was let in */
  readonly rights: Rights
  /** This node's state as the caller may see and change it. It may change at any time, so read it again after each `await`. */
  readonly state: () => ClusterState
  /** Throws if the caller has lost one of these rights since. Call it after a wait that the client can prolong. */
  readonly confirm: () => void
  /** Runs `check` now, and as a part of `confirm` for as long as the request is open. The request ends when it throws. */
  readonly require: (check: () => void) => void
  readonly trail: Trail
}
