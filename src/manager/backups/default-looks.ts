// What follows from a node's last look into a folder that only the default includes (tasks/default-folders.ts). Pure.

import { type FolderLook, isTooLarge, MAX_DEFAULT_BYTES } from '../../api/backups/folder-look.ts'
import type { BackupRun } from '../../api/backups/records.ts'
import { LEVELS } from '../../api/feature-levels.ts'
import { EMPTY_FOLDER } from '../../api/mounts/bind-sources.ts'
import { isFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Node, Volume } from '../../api/objects.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import type { StoreView } from '../store/types.ts'
import { isDefaultFolder, slotsUsing } from '../tasks/default-folders.ts'
import { hadContents, isScaledAway } from '../tasks/folder-ties.ts'
import { isDown, isLive } from '../tasks/slots.ts'
import { isForeignFolder, isStoredFolder } from '../tasks/stored-folders.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { lacksDisk } from '../volumes/restores/folder-targets.ts'
import { backupOf } from './repository.ts'

export const CHOICE = `choose with the service's label ${BACKUPS.binds.label}=true or ${BACKUPS.binds.label}=false`

/** undefined if a label includes the folder, because no look counts then. */
export function lookOf(view: StoreView, volume: Volume): FolderLook | undefined {
  const look = backupOf(view, volume)?.look
  return look && isDefaultFolder(view, volume) ? look : undefined
}

export function canMeasure(node: Node | undefined): node is Node {
  return node !== undefined && !isDown(node) && (node.olderLevel ?? Infinity) >= LEVELS.folderBackups
}

/** Whether the run has yet to learn what the folder holds. */
export function awaitsLook(view: StoreView, run: BackupRun, volume: Volume): boolean {
  const node = view.get('node', volume.nodeId)
  if (volume.restore || !isDefaultFolder(view, volume)) return false
  if (!canMeasure(node) || isForeignFolder(node, volume.spec.Name)) return false
  const { look, stored, failure } = backupOf(view, volume) ?? {}
  if (failure ? failure.runId === run.id : stored && stored.index >= run.fromIndex) return false
  return look?.runId !== run.id || (look.kind === 'unfinished' && !isTooLarge(look))
}

/**
 * Whether the folder has nothing to store. If it has had data, its node decides whether the disk is missing. Otherwise it gets an empty
 * snapshot, or a recovery would bring deleted files back.
 */
export function hasNoData(view: StoreView, volume: Volume): boolean {
  const { nodeId, spec } = volume
  const node = view.get('node', nodeId)
  const { look, stored } = backupOf(view, volume) ?? {}
  if (!isDefaultFolder(view, volume) || lacksDisk(node, spec.Name)) return false
  if (stored || hadContents(volume)) return isClearedAway(view, volume)
  if (look && canMeasure(node)) return look.kind === 'empty'
  return node?.description.BindContents?.[pathOfFolder(spec.Name)] === EMPTY_FOLDER
}

/** Whether the user has deleted a folder that only a scaled-away replica, or a global service that has left the node, has used. */
function isClearedAway(view: StoreView, volume: Volume): boolean {
  const { nodeId, spec } = volume
  const node = view.get('node', nodeId)
  if (!canMeasure(node) || node.description.BindSources?.[pathOfFolder(spec.Name)] !== 'missing') return false
  return slotsUsing(view, volume).every(({ service, slot }) =>
    slot > 0
      ? isScaledAway(view, service, slot)
      : !view.tasksOfService(service.id).some((task) => task.nodeId === nodeId && isLive(task)),
  )
}

/** Why a run must not store a folder that is due; empty if it may, and for a volume. */
export function defaultObstacle(view: StoreView, volume: Volume): string {
  if (!isFolder(volume.spec.Name) || isStoredFolder(view, volume)) return ''
  const isByDefault = isDefaultFolder(view, volume)
  // A node of 0.9.0 would upload any size, and would not pause the writers of a volume with `o: bind`.
  if (!canMeasure(view.get('node', volume.nodeId)))
    return `node ${nodeName(view, volume.nodeId)} is too old to store it${isByDefault ? ' without a label' : ''}: upgrade the node${isByDefault ? `, or ${CHOICE}` : ''}`
  if (!isByDefault) return ''
  const look = backupOf(view, volume)?.look
  if (isTooLarge(look)) return `it has more than ${bytesSize(MAX_DEFAULT_BYTES)}: ${CHOICE}`
  return look?.kind === 'failed' ? `node ${nodeName(view, volume.nodeId)} could not measure it: ${look.reason}` : ''
}
