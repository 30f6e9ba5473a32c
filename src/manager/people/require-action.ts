// Refuses an action that a caller's role does not include, with a text that tells him whom to ask for what.

import type { Caller } from '../../api/people/caller.ts'
import { ACTIONS, type Action, may, type Rights } from '../../api/people/rights.ts'
import { SOCKET_ROLE_LABEL } from '../../api/people/socket-role.ts'
import { forbidden } from './rights-of.ts'

/**
 * @param why begins the message, where the request does not say by itself that it needs the action
 * @throws {CodedError} FORBIDDEN
 */
export function requireAction({ identity, as }: Caller, rights: Rights, action: Action, why = ''): void {
  if (may(rights, action)) return
  const { role, verb } = ACTIONS[action]
  const name = as ?? identity.name
  const isService = as === undefined && identity.kind === 'service'
  const remedy = isService
    ? `service update --label-add ${SOCKET_ROLE_LABEL}=${role}`
    : `user update ${action === 'logs' ? '--logs' : `--role ${role}`}`
  const who = `${isService ? 'service' : 'user'} "${name}"`
  throw forbidden(
    'role',
    `${why}${who} has the role ${rights.role} and may not ${verb}. An admin can allow it: swarmctl ${remedy} ${name}`,
  )
}
