// `/swarmd/stacks/{id}/written-files`: the project files that the stack's tasks have changed.

import { writtenFiles } from '../../../../manager/control/stacks/written-files.ts'
import type { VolumeAccess } from '../../cluster-access.ts'
import { sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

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
    async (call, state) => {
      const context = { ...controlOf(server, state, call), ...server.cluster.volumeLoops(), signal: call.signal }
      sendJson(call, 200, await writtenFiles(context, call.id))
    },
  )
}
