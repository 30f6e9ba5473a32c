// `/swarmd/backups`: the repository for the cluster's backups, its runs and its snapshots.

import { object } from '../../../../api/validation/decode.ts'
import { requestRun, runsJson } from '../../../../manager/control/backups/runs.ts'
import { removeRepository, setRepository } from '../../../../manager/control/backups/set-repository.ts'
import { snapshotsJson } from '../../../../manager/control/backups/snapshots.ts'
import type { VolumeAccess } from '../../cluster-access.ts'
import { decodeJson, flagParameter, parameter, sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { maintenanceOf } from '../volumes/volume-routes.ts'

const FOR_ADMINS = { action: 'administer', object: 'backup' } as const

/** The handler checks both values, with messages that repeat no secret. */
const repositoryDecoder = object<{ readonly Access?: unknown; readonly Keys?: unknown }>({
  Access: (value) => value,
  Keys: (value) => value,
})

export function repositoryRoutes(server: ServerContext<VolumeAccess>): readonly Route[] {
  return [
    leaderRoute('POST', '/swarmd/backups/repository', FOR_ADMINS, async (call, state) => {
      const request = decodeJson(call, repositoryDecoder)
      sendJson(call, 200, await setRepository(maintenanceOf(server, state, call), request))
    }),
    leaderRoute('DELETE', '/swarmd/backups/repository', FOR_ADMINS, async (call, state) =>
      sendJson(call, 200, await removeRepository(maintenanceOf(server, state, call))),
    ),
    leaderRoute('POST', '/swarmd/backups/runs/create', FOR_ADMINS, async (call, state) =>
      sendJson(call, 201, { ID: await requestRun(controlOf(server, state, call)) }),
    ),
    leaderRoute('GET', '/swarmd/backups/runs', FOR_ADMINS, async (call, { view }) =>
      sendJson(call, 200, runsJson(view)),
    ),
    leaderRoute('GET', '/swarmd/backups/snapshots', { action: 'deploy', object: 'backup' }, async (call, state) => {
      const context = maintenanceOf(server, state, call)
      sendJson(call, 200, await snapshotsJson(context, parameter(call, 'name'), flagParameter(call, 'others')))
    }),
  ]
}
