// `/swarmd/stacks/{id}/moved-in`: what the cluster remembers of a project from Docker Compose.

import { movedInDecoder } from '../../../../api/rbac/moved-in.ts'
import { noteMovedIn } from '../../../../manager/control/stacks/moved-in.ts'
import { decodeJson, sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

const MOVED_IN = '/swarmd/stacks/{id}/moved-in'

export function movedInRoutes(server: ServerContext): readonly Route[] {
  return [
    managerRoute(
      'GET',
      MOVED_IN,
      {
        action: 'read',
        object: 'stack',
        purpose: 'Returns what the cluster remembers of a project from Docker Compose.',
        answer: 'MovedIn',
      },
      async (call, { view }) => {
        const movedIn = view.byName('stack', call.id)?.movedIn ?? {}
        // These objects lie outside the stack.
        sendJson(call, 200, call.rights.role === 'admin' ? movedIn : { ...movedIn, PassedOver: undefined })
      },
    ),
    leaderRoute(
      'POST',
      MOVED_IN,
      { action: 'administer', object: 'stack', purpose: 'Replaces the given fields of that record.', body: 'MovedIn' },
      async (call, state) => {
        await noteMovedIn(controlOf(server, state, call), call.id, decodeJson(call, movedInDecoder))
        sendEmpty(call, 204)
      },
    ),
  ]
}
