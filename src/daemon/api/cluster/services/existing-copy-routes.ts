// The requests that promote, open and remove a stack that is a copy.

import type { CopyUpdateRequest } from '../../../../api/rbac/stack-copy.ts'
import { flag, object, pointer } from '../../../../api/validation/decode.ts'
import { promoteCopy, updateCopy } from '../../../../manager/control/stacks/change-copy.ts'
import { removeCopy } from '../../../../manager/control/stacks/remove-copy.ts'
import type { StreamAccess, VolumeAccess } from '../../cluster-access.ts'
import { decodeJson, sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { deleteKeptLogs } from '../logs/delete-logs-route.ts'
import { maintenanceOf } from '../volumes/volume-routes.ts'

const updateDecoder = object<CopyUpdateRequest>({ AllowsOutside: pointer(flag, false) })

export function existingCopyRoutes(server: ServerContext<StreamAccess & VolumeAccess>): readonly Route[] {
  const deploys = { action: 'deploy', object: 'stack' } as const
  return [
    leaderRoute(
      'POST',
      '/swarmd/stacks/{id}/promote',
      { ...deploys, purpose: 'Makes a copy an ordinary stack: its schedules, backups and outside access begin.' },
      async (call, state) => {
        await promoteCopy(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/stacks/{id}/copy/update',
      { ...deploys, purpose: "Changes whether a copy's tasks reach anything outside it.", body: 'CopyUpdateRequest' },
      async (call, state) => {
        await updateCopy(controlOf(server, state, call), call.id, decodeJson(call, updateDecoder))
        sendEmpty(call, 204)
      },
    ),
    leaderRoute(
      'DELETE',
      '/swarmd/stacks/{id}/copy',
      {
        ...deploys,
        purpose: 'Deletes the volumes, kept data and kept logs of a copy without services, and then its mark.',
        answer: 'RemovedCopyJson',
      },
      async (call, state) => {
        const deleteLogs = async (): Promise<readonly string[]> =>
          (await deleteKeptLogs(server, state.view, { serviceName: '', stack: call.id }, call.signal)).Missing
        sendJson(call, 200, await removeCopy(maintenanceOf(server, state, call), call.id, deleteLogs))
      },
    ),
  ]
}
