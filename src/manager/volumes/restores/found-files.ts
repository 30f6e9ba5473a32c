// What a recovery does with a folder whose files on the new node must stay, or for which no node is left. Pure.

import { pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import { labelledToStay } from '../../../api/volumes/labels.ts'
import type { VolumeProblem } from '../../../api/volumes/record.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { isDefaultFolder, slotsUsing } from '../../tasks/default-folders.ts'
import { updated } from '../claims/binding.ts'
import { inlineCommand, nodeName, nodeReference } from '../records/volume-texts.ts'
import { isLost } from '../records/volume-users.ts'
import { failRestore, type Restoring } from './restores.ts'

/** Whether a recovery may drop the folder: only the default has included it, and its replicas run anywhere. */
export function isDispensable(view: StoreView, volume: Volume): boolean {
  const runsAnywhere = ({ service, slot }: ReturnType<typeof slotsUsing>[number]): boolean =>
    slot > 0 && labelledToStay(true, {}, service.spec.Labels, view.cluster()?.spec.Labels) === false
  if (!volume.restore?.spares || !isDefaultFolder(view, volume)) return false
  return slotsUsing(view, volume).every(runsAnywhere)
}

/** Whether another folder at the same path has a node, which the replicas can share. */
export function hasPlacedNamesake(view: StoreView, { spec }: Volume): boolean {
  return view.volumesNamed(spec.Name).some((other) => other.restore?.toNodeId || !isLost(view, other))
}

/**
 * Stores that the restore's node keeps its own files. A replica that is tied to the folder waits for the user's choice, because they may
 * not be its data. Any other task starts on them.
 */
export function keepFoundFiles(view: StoreView, volume: Restoring, reason: string, nowMs: number): Transaction {
  const { toNodeId: nodeId, snapshotId } = volume.restore
  const path = pathOfFolder(volume.spec.Name)
  const reference = `${nodeReference(view, nodeId)}/${path}`
  const problem = (choice: string): VolumeProblem => ({
    action: 'restore',
    nodeId,
    message: `node ${nodeName(view, nodeId)} already has files at ${path}, which stay because ${reason}: ${choice}`,
    at: formatTime(nowMs),
  })
  if ((volume.slots.length > 0 && !isDispensable(view, volume)) || view.volumeAt(nodeId, volume.spec.Name)) {
    const choice = `${inlineCommand('volume', 'use', reference)} starts on them; if you move them away, the backup takes their place`
    return failRestore(view, volume, problem(choice), false, nowMs)
  }
  const restore = inlineCommand('backup', 'restore', reference, '--only', '--at', snapshotId.slice(0, 8))
  const choice = `its service starts on them; ${restore} takes the backup instead, but fills a mounted disk only if it is empty`
  return [updated(volume, { nodeId, restore: undefined, move: undefined, problem: problem(choice) })]
}

/** Whether a recovery has failed to bring the folder to the node, so that the user may choose the files there instead. */
export function awaitsChoiceOn({ restore, problem, move }: Volume, nodeId: string): boolean {
  return restore?.spares !== undefined && restore.toNodeId === nodeId && !move && problem?.action === 'restore'
}
