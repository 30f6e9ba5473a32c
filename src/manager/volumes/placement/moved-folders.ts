// How the move of a folder binds the tasks that have no claim on it, such as readers.

import { bindSources } from '../../../api/mounts/bind-sources.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { newest } from '../../tasks/slots.ts'
import { usesFolder } from '../../tasks/stored-folders.ts'
import { admits, hasLastingSlot } from '../records/volume-users.ts'

/** The folders of the task that a move is about to replace or rename on some node (`closedNodes`). */
export function foldersInMotion(view: StoreView, task: Task): readonly Volume[] {
  if (bindSources(task).length === 0) return []
  return view
    .list('volume')
    .filter(
      ({ movedFolder, move, leftBehind, spec }) =>
        movedFolder && (move || leftBehind.length > 0) && usesFolder(task, spec.Name),
    )
}

/** The folder whose move has stopped the slot's last task. The successor goes where that move ends, whether it succeeds or not. */
export function followedFolder(view: StoreView, task: Task): Volume | undefined {
  if (task.nodeId || task.standsFor || bindSources(task).length === 0 || !hasLastingSlot(view, task)) return undefined
  const { leaving } = newest(view.tasksOfSlot(task.serviceId, task.slot).filter((one) => one.nodeId)) ?? {}
  const moveId = leaving?.kind === 'volume' ? leaving.moveId : undefined
  const folder = moveId && view.list('volume').find(({ movedFolder }) => movedFolder?.moveId === moveId)
  return folder && admits(view, task, folder) ? folder : undefined
}
