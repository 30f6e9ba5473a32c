// Asks both nodes of a move about its folders. The request does so before anything changes, and each transfer again, because a disk may
// have been mounted or a container started since.

import { pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { Command } from '../../../api/volumes/commands.ts'
import type { FoundFolder } from '../../../api/volumes/folder-moves.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import type { NodeCommands } from '../../links/node-commands.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeName } from '../records/volume-texts.ts'
import type { VolumeGroup } from '../records/volume-users.ts'
import { byHandText } from './folder-obstacles.ts'
import { foldersOf, outermostFolders } from './moving-folders.ts'

export interface CheckedFolder {
  readonly record: Volume
  readonly source: FoundFolder
  readonly target: FoundFolder
}

interface CheckContext {
  readonly view: StoreView
  readonly commands: NodeCommands
  readonly signal: AbortSignal
}

const MAX_PATH_LENGTH = 4_096
const MAX_PARENTS = 128
const REFUSALS: ReadonlySet<string | undefined> = new Set(['CONFLICT', 'FOLDER_FIXED', 'VOLUME_DISK_FULL'])

/**
 * Returns what the nodes have in the place of each outermost folder.
 * @param needsRoom whether the target must have room for all of the group. That is wrong to ask once it has a part.
 * @throws {CodedError} CONFLICT if a node refuses
 */
export async function checkFolders(
  context: CheckContext,
  group: VolumeGroup,
  toNodeId: string,
  needsRoom = false,
): Promise<readonly CheckedFolder[]> {
  const { view, commands, signal } = context
  const records = outermostFolders(group)
  if (records.length === 0) return []
  const folders = records.map(({ spec }) => spec.Name)
  const ask = async (nodeId: string, more: Partial<Command<'check-folders'>>): Promise<readonly FoundFolder[]> => {
    const others = foldersOf(view.volumesOfNode(nodeId)).map(({ spec }) => pathOfFolder(spec.Name))
    try {
      return parseFound(
        await commands.call(nodeId, { kind: 'check-folders', folders, others, ...more }, signal),
        folders,
      )
    } catch (error) {
      if (!REFUSALS.has(errorCode(error))) throw error
      const advice = errorCode(error) === 'FOLDER_FIXED' ? `. ${byHandText(view, records, toNodeId)}` : ''
      throw new CodedError('CONFLICT', `on node ${nodeName(view, nodeId)}, ${errorMessage(error)}${advice}`, {
        cause: error,
      })
    }
  }
  const sources = await ask(group[0].nodeId, { measures: needsRoom })
  const missing = sources.findIndex(({ kind }) => kind === 'missing')
  if (missing >= 0)
    throw new CodedError('CONFLICT', `${folders[missing]} does not exist on node ${nodeName(view, group[0].nodeId)}`)
  const neededBytes = Object.fromEntries([
    ...group.flatMap(({ spec, storage, sizeBytes }) =>
      storage === 'plain' ? [[spec.Name, Math.max(0, sizeBytes)]] : [],
    ),
    ...folders.map((name, at) => [name, sources[at]!.diskBytes]),
  ])
  const targets = await ask(toNodeId, needsRoom ? { neededBytes } : {})
  return records.map((record, at) => ({ record, source: sources[at]!, target: targets[at]! }))
}

/** The node is not trusted. */
function parseFound(result: unknown, folders: readonly string[]): readonly FoundFolder[] {
  if (!Array.isArray(result) || result.length !== folders.length || !result.every((one) => Array.isArray(one?.parents)))
    throw new CodedError('MALFORMED', "the node's answer about its folders is malformed")
  return result.map(({ path, kind, diskBytes, parents }: FoundFolder) => ({
    path: String(path).slice(0, MAX_PATH_LENGTH),
    kind,
    diskBytes: Number(diskBytes) || 0,
    parents: parents
      .slice(0, MAX_PARENTS)
      .map((one) => ({ uid: one?.uid >>> 0, gid: one?.gid >>> 0, mode: one?.mode & 0o7777 })),
  }))
}
