// A request that has come to the door, and one that the door has let in.

import type { Caller } from '../../../api/people/caller.ts'
import type { Rights } from '../../../api/people/rights.ts'
import type { Target } from '../http/api-version.ts'
import type { ClusterState } from '../node-state.ts'
import type { NamedRequest } from './request-table.ts'

/** `forwarded` and `tunnel`: the request has passed the door of a manager before, and comes from there. */
export type Via = 'client' | 'forwarded' | 'tunnel'

export interface Arrival {
  readonly caller: Caller
  readonly via: Via
  readonly method: string
  readonly target: Target
}

export interface Visit extends Arrival, NamedRequest {
  /** the caller's rights when he was let in */
  readonly rights: Rights
  /** This node's state as the caller may see and change it. It may change at any time, so read it again after each `await`. */
  readonly state: () => ClusterState
}

/** How a request has ended. */
export type Outcome =
  /** `status` may be an engine's or the leader's error */
  { readonly kind: 'answered'; readonly status: number } | { readonly kind: 'thrown'; readonly error: unknown }
