// A snapshot has a single file as the only entry of VOLUME_FOLDER, so that it can also become a volume.

import { lstat, mkdir, readdir, rename, rmdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import { DAMAGED_SUFFIX, VOLUME_FOLDER } from '../../api/messages/backup-commands.ts'
import { CodedError } from '../../lib/errors.ts'
import { viewOf } from '../volumes/busy-parts.ts'
import type { NewSnapshot } from './restic-repository.ts'

/** Shows restic the file under this name, without a copy and without its neighbours. @param scratch an empty folder */
export async function fileSource(file: string, name: string, scratch: string): Promise<NewSnapshot['source']> {
  const at = join(scratch, VOLUME_FOLDER, name)
  await mkdir(join(scratch, VOLUME_FOLDER), { mode: 0o755 })
  await writeFile(at, '')
  return { directory: scratch, names: [VOLUME_FOLDER], view: viewOf(file, at, undefined) }
}

/** Puts the only file of a downloaded folder in that folder's place. @throws {CodedError} SNAPSHOT_MISSING, CONFLICT */
export async function unwrapFile(folder: string, snapshotId: string, isPartial = false): Promise<void> {
  const [name, other] = await readdir(folder)
  // A symbolic link in a forged snapshot would make another file of this machine the source.
  if (!name || other || !(await lstat(join(folder, name))).isFile())
    throw repositoryError('SNAPSHOT_MISSING', `the snapshot ${snapshotId.slice(0, 8)} has no file: choose another one`)
  if (isPartial && name.endsWith(DAMAGED_SUFFIX))
    throw new CodedError(
      'CONFLICT',
      'a part of the file is not readable: take the rest into a volume with --partial and --to',
    )
  const wrapper = `${folder}.wrapper`
  await rename(folder, wrapper)
  await rename(join(wrapper, name), folder)
  await rmdir(wrapper)
}
