// Refuses the commands that would read or rename a folder whose disk is missing. They would take the empty mount point for the data: a
// backup would store it as the newest snapshot, and a moved folder would return with its disk.

import type { NodeCommand } from '../../api/messages/node-command.ts'
import { isFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import { CodedError } from '../../lib/errors.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { FolderDisks } from './folder-disks.ts'

/** @throws {CodedError} CONFLICT */
export async function requireDisks(disks: Pick<FolderDisks, 'findAbsent'>, command: NodeCommand): Promise<void> {
  const folders = namesRead(command).filter(isFolder).map(pathOfFolder)
  const absent = folders.length > 0 ? await disks.findAbsent(folders) : undefined
  if (!absent) return
  const { path, fileSystem, isMissing } = absent
  const giveUp = shellText(['swarmctl', 'volume', 'rm', '--force', `NODE/${path}`])
  const problem = isMissing
    ? `is missing: mount ${fileSystem.name}, or give its data up with \`${giveUp}\``
    : 'does not answer'
  throw new CodedError('CONFLICT', `the disk of ${path} ${problem}`)
}

function namesRead(command: NodeCommand): readonly string[] {
  if (command.kind === 'send' || command.kind === 'rename') return [command.volume.name]
  if (command.kind === 'check-carry' || command.kind === 'carry') return [command.folder]
  if (command.kind === 'hold' || command.kind === 'measure') return command.volumes.map(({ name }) => name)
  return command.kind === 'store-volumes' ? command.volumes.map(({ source }) => source.name) : []
}
