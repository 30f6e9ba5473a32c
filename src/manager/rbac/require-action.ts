// Refuses an action that the caller's role does not include, with a message that says how an admin can allow it.

import type { Caller } from '../../api/rbac/caller.ts'
import { LOCAL_DOCKER } from '../../api/rbac/local-docker.ts'
import { ACTIONS, type Action, may, type Rights } from '../../api/rbac/rights.ts'
import { SOCKET_ROLE_LABEL } from '../../api/rbac/socket-role.ts'
import { forbidden } from './rights-of.ts'

/** The advice for a refused request to the engine. It does not suggest the admin role, because an admin is root on every node. */
const INSTEAD_OF_ENGINE = `Run login, build and push on your own machine ("${LOCAL_DOCKER} login", or set DOCKER_AUTH_CONFIG); declare containers and volumes in a stack file`

const OF_ENGINE = /^\/(auth|build|commit|containers|images|session|grpc|volumes)\b/

interface Asked {
  /** prefix for the message, if it is not obvious why the request needs the action */
  readonly why?: string
  /** the request's path, without the API version */
  readonly path?: string
}

/**
 * @throws {CodedError} FORBIDDEN
 */
export function requireAction(
  { identity, as }: Caller,
  rights: Rights,
  action: Action,
  { why = '', path = '' }: Asked = {},
): void {
  if (may(rights, action)) return
  const { role, verb } = ACTIONS[action]
  const name = as ?? identity.name
  const isService = as === undefined && identity.kind === 'service'
  const remedy = isService
    ? `service update --label-add ${SOCKET_ROLE_LABEL}=${role}`
    : `user update ${action === 'logs' ? '--logs' : `--role ${role}`}`
  const who = `${isService ? 'service' : 'user'} "${name}"`
  const adminsOnly = OF_ENGINE.test(path) ? `Only admins may. ${INSTEAD_OF_ENGINE}` : 'Only admins may'
  const advice = role === 'admin' ? adminsOnly : `An admin can allow it: swarmctl ${remedy} ${name}`
  throw forbidden('role', `${why}${who} has the role ${rights.role} and may not ${verb}. ${advice}`)
}
