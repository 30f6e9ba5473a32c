import { statSync } from 'node:fs'
import { dirname } from 'node:path'

/**
 * Stays the same if the folder is renamed, and differs for a copy or for a folder at that path on another machine. An editor gives a single
 * file a new inode, so a file has the id of its folder. Empty if the path cannot be read.
 */
export function folderIdOf(path: string): string {
  try {
    const stats = statSync(path)
    const { ino, birthtimeMs } = stats.isDirectory() ? stats : statSync(dirname(path))
    return `${ino}-${Math.floor(birthtimeMs)}`
  } catch {
    return ''
  }
}
