// `/swarmd/stacks`: the exceptions of each stack, which say what its deployers may use outside that stack.

import { exceptionsDecoder, exceptionsOf, stackJson } from '../../../../api/rbac/exceptions-json.ts'
import { allow, disallow } from '../../../../manager/control/users/change-exceptions.ts'
import { decodeJson, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

export function exceptionRoutes(server: ServerContext): readonly Route[] {
  const change = (path: string, apply: typeof allow): Route =>
    leaderRoute('POST', path, { action: 'administer', object: 'stack' }, async (call, state) => {
      const given = exceptionsOf(decodeJson(call, exceptionsDecoder))
      sendJson(call, 200, await apply(controlOf(server, state, call), call.id, given))
    })
  return [
    managerRoute('GET', '/swarmd/stacks', { action: 'read', object: 'stack' }, async (call, { view }) =>
      sendJson(
        call,
        200,
        view.list('stack').map(({ name, exceptions }) => stackJson(name, exceptions)),
      ),
    ),
    change('/swarmd/stacks/{id}/allow', allow),
    change('/swarmd/stacks/{id}/disallow', disallow),
  ]
}
