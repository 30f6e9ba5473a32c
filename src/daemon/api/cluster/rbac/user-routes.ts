// /swarmd/users and /swarmd/whoami.

import { userSpecDecoder } from '../../../../api/rbac/user-json.ts'
import {
  createUser,
  removeUser,
  requireUser,
  updateUser,
  userJson,
  whoamiJson,
} from '../../../../manager/control/users/users.ts'
import { endOfAccess } from '../../../../manager/rbac/rights-of.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import { allUsers } from '../../../../manager/rbac/users.ts'
import { decodeJson, sendEmpty, sendJson, versionParameter } from '../../http/call.ts'
import { leaderRoute, managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

const FOR_ADMINS = { action: 'administer', object: 'user' } as const

export function userRoutes(server: ServerContext): readonly Route[] {
  const { clock } = server
  return [
    managerRoute('GET', '/swarmd/users', FOR_ADMINS, async (call, { view }) =>
      sendJson(
        call,
        200,
        allUsers(view).map((user) => userJson(view, user, clock.wallMs())),
      ),
    ),
    leaderRoute('POST', '/swarmd/users/create', FOR_ADMINS, async (call, state) => {
      const spec = decodeJson(call, userSpecDecoder)
      await createUser(controlOf(server, state, call), spec)
      sendJson(call, 201, { Name: spec.Name })
    }),
    managerRoute('GET', '/swarmd/users/{id}', FOR_ADMINS, async (call, { view }) =>
      sendJson(call, 200, userJson(view, requireUser(view, call.id), clock.wallMs())),
    ),
    leaderRoute('POST', '/swarmd/users/{id}/update', FOR_ADMINS, async (call, state) => {
      const user = { name: call.id, version: versionParameter(call, 'user') }
      await updateUser(controlOf(server, state, call), call.caller, user, decodeJson(call, userSpecDecoder))
      sendEmpty(call, 200)
    }),
    leaderRoute('DELETE', '/swarmd/users/{id}', FOR_ADMINS, async (call, state) => {
      await removeUser(controlOf(server, state, call), call.id)
      sendEmpty(call, 204)
    }),
    nodeRoute('GET', '/swarmd/whoami', { action: 'read', object: 'user' }, async (call) => {
      const state = call.state()
      const until = state.kind === 'manager' ? endOfAccess(wholeView(state.view), call.caller) : undefined
      sendJson(call, 200, whoamiJson(call.caller, call.rights, until))
    }),
  ]
}
