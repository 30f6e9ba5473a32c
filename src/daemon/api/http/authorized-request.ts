// A request that the authorizer has admitted.

import type { Duplex } from 'node:stream'
import type { Caller } from '../../../api/rbac/caller.ts'
import type { Rights } from '../../../api/rbac/rights.ts'
import type { Proposer } from '../../../manager/store/types.ts'
import type { Target } from '../../engine/api-version.ts'
import type { ClusterState, ManagerState } from '../node-state.ts'
import type { RequestName } from './request-name.ts'

export interface AuthorizedRequest extends IncomingRequest, NamedRequest {
  /** the caller's rights when the request was admitted */
  readonly rights: Rights
  /** This node's state as the caller may see and change it. It may change at any time, so read it again after each `await`. */
  readonly state: () => ClusterState
  /** Throws if the caller has since lost one of the rights in `rights`. Call it after any wait whose length the client controls. */
  readonly confirm: () => void
  /** Runs `check` now, and again in each `confirm` while the request is open. The request ends when `check` throws. */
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
  omitChanges(): void
  commit(): Promise<void>
  recordedByLeader(): void
}

export interface NamedRequest {
  readonly name: RequestName
  /** the value of `{id}`, decoded; '' if the path has no `{id}` */
  readonly id: string
}

/** What the API server knows about a connection before its first request. */
export interface Origin {
  readonly connection: Duplex
  readonly caller: Caller
  readonly via: Via
  /** The client sees the containers of all nodes, not only those of this machine. */
  readonly seesCluster: boolean
}

export interface IncomingRequest extends Origin {
  readonly method: string
  readonly target: Target
}

/** `forwarded` and `tunnel`: the request comes from a manager, whose authorizer has already admitted it. */
export type Via = 'client' | 'forwarded' | 'tunnel'
