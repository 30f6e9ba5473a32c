// `/swarmd/waiting-folders`, which `cluster upgrade` shows before the feature level rises.

import type { WaitingFolderJson } from '../../../../api/volumes/waiting-folder.ts'
import { waitingFolders } from '../../../../manager/placement/waiting-folders.ts'
import { nodeName } from '../../../../manager/volumes/records/volume-texts.ts'
import { sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'

export function waitingFolderRoutes(): readonly Route[] {
  return [
    leaderRoute(
      'GET',
      '/swarmd/waiting-folders',
      {
        action: 'administer',
        object: 'volume',
        purpose: 'Lists the folders for which services wait without a label, or will wait after an upgrade.',
        answer: 'WaitingFolderJson[]',
      },
      async (call, { view }) => {
        const folders = waitingFolders(view).map(
          ({ service, record }): WaitingFolderJson => ({
            Service: service.spec.Name ?? '',
            Node: nodeName(view, record.nodeId),
            Name: record.spec.Name,
          }),
        )
        sendJson(call, 200, folders)
      },
    ),
  ]
}
