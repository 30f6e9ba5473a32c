// After a restore, the claims on folders may be older than a move or a copy by hand. A folder has no lineage, so each node remembers the
// last task of each replica that has started on it, and the claim goes to the node of the newest task. Pure.

import { hasFeature } from '../../../api/feature-levels.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { FolderWriter } from '../../../api/volumes/commands.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { isSharedPath } from '../../tasks/bind-data.ts'
import { FolderEdits } from '../claims/folder-edits.ts'
import { isOfPresentHistory } from '../records/history.ts'

/** Gives the node the claims of the replicas that have last started there in the lost history. */
export function foundFolders(
  view: StoreView,
  nodeId: string,
  writers: readonly FolderWriter[],
  context: ReconcileContext,
): Transaction {
  const known = view.cluster()?.history?.index
  if (known === undefined || !hasFeature(view.cluster(), 'folderData')) return []
  const edits = new FolderEdits(view, context)
  for (const writer of writers.filter((one) => one.index > known && mayBeOwn(view, nodeId, one))) {
    const { path, service, slot, index } = writer
    for (const record of view.volumesOfSlot(service, slot)) {
      const { Name: name } = record.spec
      const claim = record.slots.find((one) => one.service === service && one.slot === slot)
      if (!claim || !isFolder(name) || pathOfFolder(name) !== path || index <= (claim.foundIndex ?? 0)) continue
      if (record.move || record.restore) continue
      edits.forget(record, claim)
      edits.putAt(nodeId, name, { ...claim, foundIndex: index })
    }
  }
  return edits.transactions().flat()
}

/** False if the replica has borrowed the folder, or has started again since the restore. */
function mayBeOwn(view: StoreView, nodeId: string, { path, service, slot }: FolderWriter): boolean {
  const claims = view.volumeAt(nodeId, path)?.slots.filter((one) => one.service === service) ?? []
  if (claims.length > 0 && !claims.some((one) => one.slot === slot)) return false
  const tasks = view.tasksOfSlot(view.byName('service', service)?.id ?? '', slot)
  const hasStartedAgain = tasks.some((task) => task.nodeId !== '' && isOfPresentHistory(view, task))
  return !hasStartedAgain && !isSharedPath(view.get('node', nodeId), path)
}
