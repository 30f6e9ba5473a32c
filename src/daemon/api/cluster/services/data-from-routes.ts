// `/swarmd/stacks/{id}/copy`: makes a stack a copy of another, and shows how far its data has come.

import type { DataFromRequest } from '../../../../api/rbac/stack-copy.ts'
import { flag, list, object, pointer, taskCount, text } from '../../../../api/validation/decode.ts'
import { serviceSpecDecoder } from '../../../../api/validation/service-decoder.ts'
import { copyJson } from '../../../../manager/control/copies/copy-json.ts'
import { fillCopy } from '../../../../manager/control/copies/data-from.ts'
import type { VolumeAccess } from '../../cluster-access.ts'
import { decodeJson, sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ServerContext } from '../../server-context.ts'
import { maintenanceOf } from '../volumes/volume-routes.ts'

const COPY = '/swarmd/stacks/{id}/copy'

const requestDecoder = object<DataFromRequest>({
  Source: text,
  Services: list(serviceSpecDecoder),
  At: text,
  AgoMs: pointer(taskCount, 0),
  Snapshot: text,
  Replace: flag,
  AllowsOutside: pointer(flag, false),
  DryRun: flag,
})

export function dataFromRoutes(server: ServerContext<VolumeAccess>): readonly Route[] {
  return [
    leaderRoute(
      'GET',
      COPY,
      {
        action: 'read',
        object: 'stack',
        purpose: 'Says whether the stack is a copy, and how far its data has come.',
        answer: 'StackCopyJson',
      },
      async (call, state) => sendJson(call, 200, copyJson(maintenanceOf(server, state, call), call.id)),
    ),
    leaderRoute(
      'POST',
      COPY,
      {
        action: 'deploy',
        object: 'stack',
        isSlow: true,
        purpose: "Marks the stack as a copy, and begins to fill it with another stack's data.",
        body: 'DataFromRequest',
        answer: 'DataFromJson',
      },
      async (call, state) =>
        sendJson(
          call,
          200,
          await fillCopy(maintenanceOf(server, state, call), call.id, decodeJson(call, requestDecoder)),
        ),
    ),
  ]
}
