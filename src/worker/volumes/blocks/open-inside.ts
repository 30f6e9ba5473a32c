// Opens a file of a tree that a container may change at any moment. Each step starts from an open folder and follows no link, so no rename
// can lead it out of the tree.

import { constants } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'

/** Linux flag: gets a handle without really opening the file, which would have side effects for a device or a pipe. */
const O_PATH = 0o10000000

/** Joins the two paths as bytes. `path` is relative and has one character per byte (latin1), like all relative paths in volumes/blocks/. */
export function pathBelow(directory: string, path: string): Buffer {
  return Buffer.concat([Buffer.from(directory), Buffer.from(`/${path}`, 'latin1')])
}

/**
 * Opens a regular file below `directory`, without following symbolic links.
 * @param path a relative path without `..`
 * @returns undefined if the path leads to anything but a regular file
 * @throws the errors of `open`
 */
export async function openInside(directory: string, path: string, flags: number): Promise<FileHandle | undefined> {
  let at = await open(directory, O_PATH)
  try {
    for (const name of path.split('/')) {
      const above = at
      at = await open(pathBelow(`/proc/self/fd/${above.fd}`, name), O_PATH | constants.O_NOFOLLOW)
      await above.close()
    }
    // O_NONBLOCK: a paused container may hold a lease on the file, and the call would wait for it.
    return (await at.stat()).isFile() ? await open(`/proc/self/fd/${at.fd}`, flags | constants.O_NONBLOCK) : undefined
  } finally {
    await at.close()
  }
}
