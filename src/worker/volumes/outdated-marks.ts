// Marks files as outdated: gives them a modification time that makes rsync send them again (see changed-files.ts).

import type { Stats } from 'node:fs'
import { lstat, lutimes, rm } from 'node:fs/promises'
import { orIfAbsent } from './directories.ts'
import { runProgram } from './program.ts'

/** The modification time that marks a file as outdated. It is a time in 1970 that no build tool gives to files. */
const OUTDATED_SECONDS = 86_399.5

export async function markAllOutdated(directory: string, signal: AbortSignal): Promise<void> {
  const touch = ['touch', '--no-dereference', `--date=@${OUTDATED_SECONDS}`, '{}', '+']
  await runProgram('find', [`${directory}/`, '-type', 'f', '-exec', ...touch], { signal })
}

export async function markOutdated(directory: string, paths: Uint8Array): Promise<void> {
  // latin1 keeps every byte of a name that is not UTF-8.
  const pathOf = (names: readonly string[]): Buffer =>
    Buffer.concat([Buffer.from(directory), Buffer.from(`/${names.join('/')}`, 'latin1')])
  const folders = new Map<string, boolean>([['', true]])
  // The copy may have a symlink where the volume now has a folder. Symlinks are not followed: they may lead out of the copy, or in a loop.
  const isFolder = async (names: readonly string[]): Promise<boolean> => {
    const key = names.join('/')
    const is = folders.get(key) ?? (await statsOf(names))?.isDirectory() === true
    folders.set(key, is)
    return is
  }
  const statsOf = async (names: readonly string[]): Promise<Stats | undefined> =>
    (await isFolder(names.slice(0, -1))) ? orIfAbsent(lstat(pathOf(names)), undefined) : undefined
  for (const relative of Buffer.from(paths).toString('latin1').split('\0').slice(0, -1)) {
    const names = relative.split('/')
    // Validate the path, since it comes from another node.
    const stats = names.some((name) => ['', '.', '..'].includes(name)) ? undefined : await statsOf(names)
    if (stats?.isFile()) await lutimes(pathOf(names), OUTDATED_SECONDS, OUTDATED_SECONDS)
    // The path is a file in the volume but a folder in the copy. Remove it: rsync 3.2.7 fails to replace a folder by a hard link.
    else if (stats?.isDirectory()) await rm(pathOf(names), { recursive: true })
  }
}
