// Lists the folders for which replicas wait from level 18 on, so that `cluster upgrade` can name them beforehand.

import type { Service, Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { lacksContents } from '../tasks/bind-data.ts'
import { nodeSuitsTask } from '../tasks/constraint.ts'
import { neededFolders } from '../tasks/folder-ties.ts'
import { isLive, isReadyAndActive } from '../tasks/slots.ts'
import { readFolders } from './shared-binds.ts'

export interface WaitingFolder {
  readonly service: Service
  readonly record: Volume
}

/** Each folder once for each service. Those that a label ties are left out, because nothing changes for them. */
export function waitingFolders(view: StoreView): readonly WaitingFolder[] {
  return view.list('service').flatMap((service) => {
    const { Name = '' } = service.spec
    const claims = view.volumesOfService(Name).flatMap(({ slots }) => slots.filter((one) => one.service === Name))
    const slots = new Set(claims.map(({ slot }) => slot))
    const written = [...slots].flatMap((slot) => neededFolders(view, service, slot).map(({ record }) => record))
    return [...new Set([...written, ...readWithoutMirror(view, service)])].map((record) => ({ service, record }))
  })
}

function readWithoutMirror(view: StoreView, service: Service): readonly Volume[] {
  const task = view.tasksOfService(service.id).find(isLive)
  if (!task) return []
  const nodes = view.list('node').filter((node) => isReadyAndActive(node) && nodeSuitsTask(node, task))
  return readFolders(view, task).flatMap(({ path, record }) =>
    nodes.every((node) => node.id === record.nodeId || lacksContents(node, path)) ? record : [],
  )
}
