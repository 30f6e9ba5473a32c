// Fills an empty disk that is mounted at a folder's own path, as on a new machine after a recovery. A mount point cannot be renamed, so the
// download lies inside it, and its entries move up one by one.

import { existsSync } from 'node:fs'
import { mkdir, readdir, rename, rmdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { decodeName, fsPath } from '../../lib/files/byte-names.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import { runProgram } from '../../lib/process/program.ts'
import { syncDisk } from './directories.ts'

export const DOWNLOAD_PREFIX = '.swarmctl-'
/** marks a download whose entries have begun to move up */
const CLEARED = 'cleared'

/** Downloads do not count, and neither do empty folders, such as those that lead to the download of an inner folder. */
export async function hasOwnFiles(path: string): Promise<boolean> {
  const tests = ['-name', `${DOWNLOAD_PREFIX}*`, '-prune', '-o', '!', '-type', 'd', '-printf', 'x', '-quit']
  return (await runProgram('find', [path, ...tests])) !== ''
}

/**
 * It can be repeated after a crash at any point.
 * @param files the folder in `download` that has the data; it is gone afterwards
 * @param kept gets what a task has written to the mount point during the download
 */
export async function fillMountPoint(path: string, download: string, files: string, kept: string): Promise<void> {
  if (!existsSync(join(download, CLEARED))) {
    await mkdir(kept, { recursive: true, mode: 0o700 })
    const others = ['-mindepth', '1', '-maxdepth', '1', '!', '-name', basename(download)]
    const ofFileSystem = ['(', '-name', 'lost+found', '-empty', ')']
    const move = ['-exec', 'mv', '--backup=numbered', '-t', kept, '--', '{}', '+']
    await runProgram('find', [path, ...others, '!', ...ofFileSystem, ...move])
    await syncDisk(kept)
    await writeFileDurably(join(download, CLEARED), '', 0o600)
  }
  for (const name of await entriesOf(files)) await rename(fsPath(join(files, name)), fsPath(join(path, name)))
  await runProgram('rsync', [
    '--archive',
    '--acls',
    '--xattrs',
    '--numeric-ids',
    '--exclude=*',
    `${files}/`,
    `${path}/`,
  ])
  await rmdir(files)
}

async function entriesOf(folder: string): Promise<readonly string[]> {
  return (await readdir(folder, { encoding: 'buffer' })).map(decodeName)
}
