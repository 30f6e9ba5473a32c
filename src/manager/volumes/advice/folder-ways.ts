// The commands with which a replica goes on without the node of its folder. Pure.

import { hasFeature } from '../../../api/feature-levels.ts'
import { isMovableFolder } from '../../../api/mounts/movable-folder.ts'
import type { Volume } from '../../../api/objects.ts'
import { BINDS_LABEL } from '../../../api/volumes/labels.ts'
import type { StoreView } from '../../store/types.ts'
import { foldersOfStack } from '../../tasks/compose-folders.ts'
import { isStoredFolder } from '../../tasks/stored-folders.ts'
import { folderNodeObstacle } from '../moves/folder-obstacles.ts'
import { inlineCommand, volumeReference } from '../records/volume-texts.ts'
import { usersOf } from '../records/volume-users.ts'

/** A clause for each way, those that keep the data first. The folder's node is up. */
export function folderWays(view: StoreView, folder: Volume): readonly string[] {
  const reference = volumeReference(view, folder)
  const isMovable = hasFeature(view.cluster(), 'folderMoves') && isMovableFolder(folder.spec.Name)
  const obstacle = folderNodeObstacle(view, [folder], folder.nodeId)
  const move = obstacle
    ? `the directory cannot move, because its node ${obstacle}`
    : `${inlineCommand('volume', 'move', reference, 'NODE')} moves the directory`
  return [
    ...(isMovable ? [move] : []),
    ...volumeWay(view, folder),
    copyWay(folder),
    `${inlineCommand('volume', 'rm', '--force', reference)} starts without the data, and deletes no file`,
    ...labelWay(view, folder),
  ]
}

export function copyWay({ spec }: Volume): string {
  return `if you have copied it to another node, ${inlineCommand('volume', 'use', `NODE/${spec.Name}`)} starts on that copy`
}

function volumeWay(view: StoreView, { spec, slots }: Volume): readonly string[] {
  const entries = slots.flatMap(({ stack }) => (stack ? foldersOfStack(view, stack) : []))
  const entry = entries.find(({ Path, IsInVolume }) => Path === spec.Name && !IsInVolume)
  if (!entry) return []
  return [
    `with \`${entry.Name}: data\` in x-swarmctl.mounts, ${inlineCommand('up')} turns it into a volume, which drains move`,
  ]
}

/** The label does not untie a folder that another label has backed up. */
function labelWay(view: StoreView, folder: Volume): readonly string[] {
  if (usersOf(view, folder).length === 0 || isStoredFolder(view, folder)) return []
  return [`if the data does not matter, give the service the label ${BINDS_LABEL}=anywhere`]
}
