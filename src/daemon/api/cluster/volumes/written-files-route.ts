// `/swarmd/stacks/{id}/written-files`: the project files that the stack's tasks have changed.

import { writtenFiles } from '../../../../manager/control/stacks/written-files.ts'
import type { VolumeAccess } from '../../cluster-access.ts'
import { sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { maintenanceOf } from './volume-routes.ts'

export function writtenFilesRoute(server: ServerContext<VolumeAccess>): Route {
  return leaderRoute(
    'GET',
    '/swarmd/stacks/{id}/written-files',
    {
      action: 'deploy',
      object: 'stack',
      recorded: false,
      purpose: "Lists the project's mounted files that its tasks have changed.",
      answer: 'WrittenFilesJson',
    },
    async (call, state) => sendJson(call, 200, await writtenFiles(maintenanceOf(server, state, call), call.id)),
  )
}
