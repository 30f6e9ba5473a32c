// `/swarmd/backups/restores`: begins and stops restores. `/swarmd/volumes` shows their progress.

import type { RestoreRequest } from '../../../../api/backups/restore-json.ts'
import { flag, object, taskCount, text, texts } from '../../../../api/validation/decode.ts'
import { restoreVolumes, stopRestore } from '../../../../manager/control/backups/restore.ts'
import type { VolumeAccess } from '../../cluster-access.ts'
import { decodeJson, sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { maintenanceOf } from '../volumes/volume-routes.ts'

const FOR_DEPLOYERS = { action: 'deploy', object: 'backup' } as const

const requestDecoder = object<RestoreRequest>({
  Name: text,
  IsStack: flag,
  At: text,
  AgoMs: taskCount,
  Snapshot: text,
  To: text,
  Cluster: text,
  Only: flag,
  Agreed: texts,
  Partial: flag,
  Force: flag,
  DryRun: flag,
})

export function volumeRestoreRoutes(server: ServerContext<VolumeAccess>): readonly Route[] {
  return [
    leaderRoute(
      'POST',
      '/swarmd/backups/restores/create',
      {
        ...FOR_DEPLOYERS,
        isSlow: true,
        purpose: 'Begins to restore a volume, or the volumes of a stack, from the repository.',
        body: 'RestoreRequest',
        answer: 'RestoreJson',
      },
      async (call, state) =>
        sendJson(call, 200, await restoreVolumes(maintenanceOf(server, state, call), decodeJson(call, requestDecoder))),
    ),
    leaderRoute(
      'POST',
      '/swarmd/backups/restores/stop',
      {
        ...FOR_DEPLOYERS,
        purpose: 'Stops the restores of a volume or stack.',
        body: '{ Name, IsStack }',
        answer: 'RestoreStopJson',
      },
      async (call, state) =>
        sendJson(call, 200, await stopRestore(controlOf(server, state, call), decodeJson(call, requestDecoder))),
    ),
  ]
}
