// Decides which image a claim remembers: the one that runs on its volume, so that `up` can start on the same one after `down`. A task that
// is only prepared does not count, because its update may still fail. Pure.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task } from '../../../api/objects.ts'
import type { Change, StoreView } from '../../store/types.ts'
import { isLive, isRunning, newest } from '../../tasks/slots.ts'
import { updated } from './binding.ts'

/** Updates the node's claims whose slot runs another image by now. Bind mounts have their own keeper. */
export function imageChanges(view: StoreView, nodeId: string): readonly Change[] {
  const runsHere = (task: Task): boolean => task.nodeId === nodeId && isLive(task) && isRunning(task)
  return view.volumesOfNode(nodeId).flatMap((volume) => {
    if (isFolder(volume.spec.Name)) return []
    const slots = volume.slots.map((claim) => {
      const image = newest(view.tasksOfSlot(claim.serviceId, claim.slot).filter(runsHere))?.spec.ContainerSpec?.Image
      return image === undefined || image === claim.image ? claim : { ...claim, image }
    })
    return slots.some((claim, at) => claim !== volume.slots[at]) ? [updated(volume, { slots })] : []
  })
}
