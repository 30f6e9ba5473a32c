// Writes files so that they survive a power cut. Syncing the file is not enough: its folder, which holds its name, must be synced too.

import { fstatSync, fsyncSync } from 'node:fs'
import { mkdir, open, rename, rm } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { errorCode } from '../errors.ts'

/** Error codes with which pipes, terminals and some file systems refuse a sync. They are ignored, because there is nothing to sync. */
const UNSYNCABLE: ReadonlySet<string | undefined> = new Set(['EINVAL', 'ENOTSUP', 'EROFS'])
/** Error codes of a folder that cannot be opened for a sync: on Windows, or if the user may write to the folder but not read it. */
const CLOSED_FOLDER: ReadonlySet<string | undefined> = new Set(['EACCES', 'EPERM', 'EISDIR'])

/**
 * Replaces the file atomically: after a crash, it has either its old or its new content. After a failure, no temporary file is left.
 * @param mode file mode: 0o600 for anything secret
 */
export async function writeFileDurably(path: string, data: string | Uint8Array, mode: number): Promise<void> {
  const temporary = `${path}.new`
  try {
    const file = await open(temporary, 'w', mode)
    try {
      await file.chmod(mode)
      await file.writeFile(data)
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(temporary, path)
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => {})
    throw error
  }
  await syncFolder(dirname(path))
}

/** Overwrites a file without a rename. This is for a user's path, which may be a link, a pipe or a device that a rename would replace. */
export async function writeInPlace(path: string, data: string | Uint8Array, mode: number): Promise<void> {
  const file = await open(path, 'w', mode)
  try {
    const isFile = (await file.stat()).isFile()
    if (isFile) await file.chmod(mode)
    await file.writeFile(data)
    if (!isFile) return
    await file.sync()
  } finally {
    await file.close()
  }
  await syncFolder(dirname(path))
}

/** Makes a folder's entries durable. Call this after a file in the folder was created, renamed or removed. */
export async function syncFolder(path: string): Promise<void> {
  try {
    const folder = await open(path, 'r')
    try {
      await folder.sync()
    } finally {
      await folder.close()
    }
  } catch (error) {
    if (!UNSYNCABLE.has(errorCode(error)) && !CLOSED_FOLDER.has(errorCode(error))) throw error
  }
}

/** Like `mkdir -p`, and syncs the parent of each new folder. */
export async function makeFolderDurably(path: string, mode: number): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode })
  if (first === undefined) return
  for (let made = resolve(path); made.length >= resolve(first).length && made !== dirname(made); made = dirname(made))
    await syncFolder(dirname(made))
}

/** Syncs what was written to a standard stream, if that is redirected to a file. */
export function syncOutput(stream: object): void {
  try {
    if (!('fd' in stream) || typeof stream.fd !== 'number') return
    // Each system refuses the sync of a terminal or a null device with another code.
    const stats = fstatSync(stream.fd)
    if (stats.isFile() || stats.isBlockDevice()) fsyncSync(stream.fd)
  } catch (error) {
    if (!UNSYNCABLE.has(errorCode(error)) && errorCode(error) !== 'EBADF') throw error
  }
}
