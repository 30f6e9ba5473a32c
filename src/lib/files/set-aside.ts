// Moves damaged files out of the way, so that new ones can take their place. The damaged files are never deleted, because they may be the
// last copy of their data.

import { existsSync } from 'node:fs'
import { mkdir, rename } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { syncFolder } from './durable-file.ts'
import { namesIn } from './names-in.ts'

/**
 * Moves those of `paths` that exist, in their order, into a new folder `damaged-TIME` in their directory. When the promise resolves, the
 * move survives a crash.
 * @param paths files or directories of one directory
 * @returns the folder; undefined if none of the paths exists
 */
export async function setAside(paths: readonly string[], wallMs: number): Promise<string | undefined> {
  const present = paths.filter((path) => existsSync(path))
  if (present[0] === undefined) return undefined
  const parent = dirname(present[0])
  let time = Math.floor(wallMs)
  while (existsSync(join(parent, `damaged-${time}`))) time++
  const folder = join(parent, `damaged-${time}`)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  for (const path of present) await rename(path, join(folder, basename(path)))
  for (const path of [folder, parent]) await syncFolder(path)
  return folder
}

/**
 * Finds the files that `setAside` has moved away from `paths`, and returns their current locations, the newest first.
 * @param paths the original paths, which must all be in the same directory
 */
export async function findSetAside(paths: readonly [string, ...string[]]): Promise<readonly string[]> {
  const parent = dirname(paths[0])
  return (await namesIn(parent))
    .filter((name) => /^damaged-\d+$/.test(name))
    .sort()
    .reverse()
    .flatMap((folder) => paths.map((path) => join(parent, folder, basename(path))))
    .filter((path) => existsSync(path))
}
