// Determines the rights with which a request is admitted, and checks whether its caller still has them.

import { ADMIN, covers, type Rights } from '../../../api/rbac/rights.ts'
import { forbidden, rightsOf } from '../../../manager/rbac/rights-of.ts'
import type { IncomingRequest, NamedRequest } from '../http/authorized-request.ts'
import { type ClusterState, notLeader, requireManager } from '../node-state.ts'

type Request = IncomingRequest & NamedRequest

/** The rights of a user on a node that is not a manager. They allow a ping, from which the client learns that the node is no manager. */
const NO_STACKS: Rights = { role: 'viewer', stacks: [] }

/**
 * Whether the request needs no role check. A caller that is no user or service (`machine`) is always an admin, and a request through a
 * tunnel has been authorized by the manager that opened the tunnel.
 */
export function skipsRoleCheck({ caller, via }: IncomingRequest): boolean {
  return via === 'tunnel' || (caller.identity.kind === 'machine' && caller.as === undefined)
}

/** @throws {CodedError} FORBIDDEN; NOT_MANAGER for a caller whose rights only managers know */
export function rightsFor(request: Request, state: ClusterState, wallMs: number): Rights {
  const { caller, name, via } = request
  if (skipsRoleCheck(request)) return ADMIN
  // Only the leader checks a forwarded request, because a manager that has lost the leadership may not know a new user yet.
  if (via === 'forwarded' && !(state.kind === 'manager' && state.isLeader)) throw notLeader()
  if (state.kind !== 'manager' && caller.as !== undefined)
    throw forbidden('as', 'only managers know users: use --as on a manager')
  if (state.kind !== 'manager' && name.object === 'api') return NO_STACKS
  return rightsOf(requireManager(state).view, caller, wallMs)
}

/** Throws FORBIDDEN if the caller of an open request no longer has the rights with which the request was admitted. */
export function requireRightsUnchanged({ name }: NamedRequest, before: Rights, now: Rights): void {
  // An event stream shows only the stacks that its caller had at the start, so the client must also reconnect after gaining a stack.
  if (covers(now, before) && (name.object !== 'event' || covers(before, now))) return
  throw forbidden('changed', 'your rights have changed since this request began: send it again')
}
