// Tells whether a task that returns from a silence still has the data that its slot should use.

import type { Task, Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { borrowedFolders, folderClaims, isGivenUp } from '../../tasks/folder-ties.ts'
import { lendersTo } from '../claims/slot-data.ts'
import { isFromCopy } from '../moves/moves.ts'
import { isContested } from '../records/lines.ts'
import { hasLastingSlot, stays, trackedMounts, volumeOfSlot } from '../records/volume-users.ts'

/** Whether a volume of the task has been replaced or given up, or is being replaced by a copy or a backup. */
export function isDataTakenOver(view: StoreView, task: Task): boolean {
  return hasLostFolder(view, task) || hasLostVolume(view, task)
}

function hasLostFolder(view: StoreView, task: Task): boolean {
  const borrowed = borrowedFolders(view, task, task.nodeId)
  return folderClaims(view, task).some(
    (one) => one.record.nodeId !== task.nodeId && !borrowed.includes(one.record) && !isGivenUp(view, task, one),
  )
}

function hasLostVolume(view: StoreView, task: Task): boolean {
  return trackedMounts(view, task).some((mount) => {
    const here = view.volumeAt(task.nodeId, mount.name)
    if (here?.storage === 'shared' || !stays(view, task.serviceId, mount, here)) return false
    if (here && (isBeingReplaced(here) || isContested(view, here))) return true
    if (view.volumesNamed(mount.name).some(({ leftBehind }) => leftBehind.some(({ nodeId }) => nodeId === task.nodeId)))
      return true
    if (!mount.writes || !hasLastingSlot(view, task)) return false
    const own = volumeOfSlot(view, task, mount.name)
    return own ? own !== here && !lendersTo(view, task, mount, own).some((one) => one === here) : !here
  })
}

function isBeingReplaced({ move, presence }: Volume): boolean {
  return presence === 'missing' || (move !== undefined && (isFromCopy(move) || move.phase === 'installing'))
}
