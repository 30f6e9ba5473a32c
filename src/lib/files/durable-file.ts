// Writes files so that they survive a power cut. A synced file alone does not: its name is in its folder, which needs a sync of its own.

import { fsyncSync } from 'node:fs'
import { mkdir, open, rename, rm } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { errorCode } from '../errors.ts'

/** Pipes, terminals and some file systems have nothing to sync. */
const UNSYNCABLE: ReadonlySet<string | undefined> = new Set(['EINVAL', 'ENOTSUP', 'EROFS'])
/** Windows syncs no folder, and a user may write to a folder that he cannot read. */
const CLOSED_FOLDER: ReadonlySet<string | undefined> = new Set(['EACCES', 'EPERM', 'EISDIR'])

/**
 * Replaces the file at once: after a crash, it has either its old or its new content. After a failure, no temporary file is left.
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

/** For a path that a user has named: it may be a link, a pipe or a device, which a rename would replace. */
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

/** Call this after a file in the folder was created, renamed or removed. */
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

/** As `mkdir -p`. */
export async function makeFolderDurably(path: string, mode: number): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode })
  if (first === undefined) return
  for (let made = resolve(path); made.length >= resolve(first).length && made !== dirname(made); made = dirname(made))
    await syncFolder(dirname(made))
}

/** Syncs what was written to a standard stream, if that is redirected to a file. */
export function syncOutput(stream: object): void {
  try {
    if ('fd' in stream && typeof stream.fd === 'number') fsyncSync(stream.fd)
  } catch (error) {
    if (!UNSYNCABLE.has(errorCode(error)) && errorCode(error) !== 'EBADF') throw error
  }
}
