// `volume move` for a folder of a host. It asks both nodes first, so that a move which cannot succeed stops no task.

import { posix } from 'node:path'
import { LEVELS, requireLevel } from '../../../api/feature-levels.ts'
import { keptName } from '../../../api/volumes/commands.ts'
import type { FoundFolder, MovedFolder } from '../../../api/volumes/folder-moves.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { NodeCommands } from '../../links/node-commands.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { type CheckedFolder, checkFolders } from '../../volumes/moves/folder-checks.ts'
import { parentObstacle } from '../../volumes/moves/folder-obstacles.ts'
import { withMove } from '../../volumes/moves/moves.ts'
import { movingFolders, outermostFolders } from '../../volumes/moves/moving-folders.ts'
import { moveObstacle, siblingChecks, unpinnedWriterObstacle } from '../../volumes/moves/targets.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import type { VolumeGroup } from '../../volumes/records/volume-users.ts'
import type { ControlContext } from '../context.ts'
import { findVolume, idleGroup, refused } from './volumes.ts'

type Context = ControlContext & { readonly commands: NodeCommands; readonly signal: AbortSignal }

/** Begins a move. Does nothing if the folder is on that node or on its way there. */
export async function moveFolder(context: Context, id: string, node: string): Promise<void> {
  const toNodeId = find(context.view, 'node', node).id
  const planned = movableGroup(context.view, id, toNodeId)
  if (!planned) return
  const named = findVolume(context.view, id)
  const checked = await checkFolders(context, planned, toNodeId, true).catch((error: unknown) => {
    throw errorCode(error) === 'CONFLICT' ? refused('move', [named], errorMessage(error)) : error
  })
  await proposeCurrent(context, (view) => {
    const group = movableGroup(view, id, toNodeId)
    if (!group) return undefined
    const move = { id: context.random.id(), toNodeId, cause: 'user', phase: 'copying' } as const
    const at = formatTime(context.clock.wallMs())
    const outermost = outermostFolders(group)
    const marked = group.map((volume) => {
      if (!outermost.includes(volume)) return volume
      const found = checked.find(({ record }) => record.id === volume.id && record.nodeId === volume.nodeId)
      if (!found) throw new CodedError('CONFLICT', 'the users of the folder have changed meanwhile: repeat the command')
      return { ...volume, movedFolder: movedFolder(found, move.id, at) }
    })
    return [...withMove(marked as unknown as VolumeGroup, move), ...siblingChecks(view, group)]
  })
}

/** undefined if there is nothing to do. */
function movableGroup(view: StoreView, id: string, toNodeId: string): VolumeGroup | undefined {
  const named = findVolume(view, id)
  if ((named.move?.toNodeId ?? named.nodeId) === toNodeId) return undefined
  requireLevel(view.cluster(), LEVELS.folderMoves, 'the move of a folder')
  idleGroup(view, id, 'move')
  const group = movingFolders(view, named, toNodeId)
  const busy = group.find(({ move }) => move)
  const obstacle = busy?.move
    ? `${busy.spec.Name} is moving to node ${nodeName(view, busy.move.toNodeId)}`
    : moveObstacle(view, group, toNodeId, 'by name') ||
      unpinnedWriterObstacle(view, group) ||
      parentObstacle(view, group, toNodeId)
  if (obstacle) throw refused('move', [named], obstacle)
  return group
}

function movedFolder({ source, target }: CheckedFolder, moveId: string, at: string): MovedFolder {
  const beside = ({ path }: FoundFolder, why: 'moved' | 'replaced'): string =>
    posix.join(posix.dirname(path), keptName(posix.basename(path), why, at))
  return {
    moveId,
    keptAs: beside(source, 'moved'),
    replacedAs: beside(target, 'replaced'),
    replacesFiles: target.kind === 'folder' || target.kind === 'file',
  }
}
