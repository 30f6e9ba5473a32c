// A restored cluster may not know that a project's folder has been carried into a volume, and would start its services on a new, empty
// folder. The volume's lineage tells: no task writes to that volume while the folder has the data (tasks/carried-data.ts). Pure.

import { isWithin } from '../../../api/mounts/bind-sources.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import type { FoundVolume } from '../../../api/volumes/commands.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { volumeOf } from '../../tasks/carried-data.ts'
import { composeFolders } from '../../tasks/compose-folders.ts'
import { storingFolders } from '../records/compose-folder-edits.ts'

/** Notes in the stacks' records which of a node's volumes have got the data of a folder in the lost history. */
export function foundCarries(view: StoreView, volumes: readonly FoundVolume[], context: ReconcileContext): Transaction {
  const CarriedAt = formatTime(context.nowMs)
  return view.list('stack').flatMap(({ name: stack }) => {
    const folders = composeFolders(view, stack)
    const carried = folders.flatMap((folder) => {
      const Volume = volumeOf(stack, folder)
      if (!volumes.some((one) => one.name === Volume && hasTakenOver(view, one, folder))) return []
      const taken = folders.filter(({ Path }) => isWithin(Path, folder.Path))
      return taken.map((one) => ({ ...one, IsInVolume: true, Volume, CarriedAt }))
    })
    return storingFolders(view, stack, carried, context)
  })
}

/** Whether a replica of the folder has written to the volume since it has last started on the folder. */
function hasTakenOver(view: StoreView, { lineage }: FoundVolume, { Path, Leftover }: ComposeFolder): boolean {
  if (!lineage || Leftover) return false
  const own = view
    .volumesNamed(Path)
    .filter(({ slots }) => slots.some(({ service }) => lineage.writers.some((one) => one.service === service)))
  return own.length > 0 && own.every(({ usedAt }) => parseTime(usedAt) < parseTime(lineage.writtenAt))
}
