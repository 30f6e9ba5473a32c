// Reads a caller's rights from the store. When in doubt, the caller has none.

import type { Caller, Identity } from '../../api/rbac/caller.ts'
import { ADMIN, type Rights } from '../../api/rbac/rights.ts'
import { SOCKET_ROLE_LABEL, socketRights } from '../../api/rbac/socket-role.ts'
import { CodedError } from '../../lib/errors.ts'
import type { StoreView } from '../store/types.ts'
import { certificateState, userNamed } from './users.ts'

/**
 * @param view the whole store, not a scoped view
 * @throws {CodedError} FORBIDDEN with the reason
 */
export function rightsOf(view: StoreView, { identity, as }: Pick<Caller, 'identity' | 'as'>, wallMs: number): Rights {
  const own = ownRights(view, identity, wallMs)
  if (as === undefined) return own
  if (own.role !== 'admin')
    throw forbidden('as', `only an admin may try the rights of another user, and "${identity.name}" is none`)
  const other = userNamed(view, as)
  if (!other) throw forbidden('as', `there is no user ${JSON.stringify(as)}: "swarmctl user ls" lists all`)
  return other.rights
}

/** When the caller's own access ends, in RFC 3339; undefined if it has no end. */
export function endOfAccess(view: StoreView, { identity }: Pick<Caller, 'identity'>): string | undefined {
  return identity.kind === 'user' ? userNamed(view, identity.name)?.certificate?.until : undefined
}

function ownRights(view: StoreView, identity: Identity, wallMs: number): Rights {
  switch (identity.kind) {
    case 'machine':
      return ADMIN
    case 'user':
      return userRights(view, identity, wallMs)
    case 'service': {
      const rights = socketRights(view.get('service', identity.serviceId)?.spec.Labels)
      if (rights) return rights
      throw forbidden(
        'no-role',
        `service "${identity.name}" is removed, or has no valid label ${SOCKET_ROLE_LABEL} any more`,
      )
    }
  }
}

function userRights(view: StoreView, { name, serial }: Extract<Identity, { kind: 'user' }>, wallMs: number): Rights {
  const again = `"swarmctl context export ${name}" on a manager makes a new one`
  const cluster = view.cluster()
  const user = userNamed(view, name)
  if (!user) {
    throw forbidden(
      'revoked',
      `the access of "${name}" was revoked, and there is no such user: an admin must run "swarmctl user create ${name} --role ROLE --stack STACK" first, then "swarmctl context export ${name}"`,
    )
  }
  if (!cluster || !user.certificate) throw forbidden('revoked', `the access of "${name}" was revoked: ${again}`)
  const { certificate } = user
  if (certificate.serial !== serial)
    throw forbidden('replaced', `the certificate of "${name}" was replaced by a newer one`)
  switch (certificateState(cluster, certificate, wallMs)) {
    case 'valid':
      return user.rights
    case 'expired':
      throw forbidden('expired', `the certificate of "${name}" expired at ${certificate.until}: ${again}`)
    case 'root rotated':
      throw forbidden('root-rotated', `the cluster has another root certificate now: ${again}`)
  }
}

/** @param rule the name of the violated rule, which the audit log records */
export function forbidden(rule: string, message: string): CodedError {
  return new CodedError('FORBIDDEN', message, { details: { rule } })
}
