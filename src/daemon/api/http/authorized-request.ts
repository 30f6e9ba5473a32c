// A request that the authorizer has let in.

import type { Duplex } from 'node:stream'
import type { Caller } from '../../../api/rbac/caller.ts'
import type { Rights } from '../../../api/rbac/rights.ts'
import type { Proposer } from '../../../manager/store/types.ts'
import type { Target } from '../../engine/api-version.ts'
import type { ClusterState, ManagerState } from '../node-state.ts'
import type { RequestName } from './request-name.ts'
import type { Route } from './router.ts'

export interface AuthorizedRequest extends IncomingRequest, NamedRequest {
  /** the caller's rights when he was let in */
  readonly rights: Rights
  /** This node's state as the caller may see and change it. It may change at any time, so read it again after each `await`. */
  readonly state: () => ClusterState
  /** Throws if the caller has lost one of these rights since. Call it after a wait that the client can prolong. */
  readonly confirm: () => void
  /** Runs `check` now, and as a part of `confirm` for as long as the request is open. The request ends when it throws. */
  readonly require: (check: () => void) => void
  readonly trail: RequestTrail
}

/** What a handler may add to the audit record of its request, see authorization/trail.ts. */
export interface RequestTrail {
  identify(id: string): void
  proposer(state: ManagerState, guard?: (audited: Proposer) => Proposer): Proposer
  concerns(kind: string, id: string): void
  notes(word: string): void
  runs(body: unknown): void
  commit(): Promise<void>
  leftToLeader(): void
}

export interface NamedRequest {
  readonly name: RequestName
  /** the value of `{id}`, decoded; '' if the row has none */
  readonly id: string
  /** undefined if swarmd does not answer the request itself */
  readonly route: Route | undefined
}

/** What is known of a connection from the moment it is accepted. */
export interface Origin {
  readonly connection: Duplex
  readonly caller: Caller
  readonly via: Via
  /** The client sees the containers of all nodes, not only those of this machine. */
  readonly seesCluster: boolean
}

export interface IncomingRequest extends Origin {
  /** Whether a manager has named the caller. One that is older than roles does not. */
  readonly isNamed: boolean
  readonly method: string
  readonly target: Target
}

/** `forwarded` and `tunnel`: the request has passed the authorizer of a manager before, and comes from there. */
export type Via = 'client' | 'forwarded' | 'tunnel'
