// Finds a database server that a script or a supervisor has started, so that its container's command does not show it.

import { constants } from 'node:fs'
import { open, readlink, stat } from 'node:fs/promises'
import { LOCK_FILE, pidInLockFile, writesLockFile } from '../../api/database/lock-file.ts'

const PID_BYTES = 16

/** The process that the directory's lock file names, as the server's container counts it; undefined if there is none. */
export async function lockingPid(directory: string): Promise<string | undefined> {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
  try {
    const file = await open(`${directory}/${LOCK_FILE}`, flags)
    try {
      const { buffer } = await file.read({ buffer: Buffer.alloc(PID_BYTES) })
      return pidInLockFile(buffer.toString())
    } finally {
      await file.close()
    }
  } catch {
    return undefined
  }
}

/**
 * Whether that process of the container is a server on the directory. The number alone proves nothing: a crash leaves the file behind.
 * @param container the folder of the container's first process in /proc
 */
export async function runsServer(container: string, pid: string, directory: string): Promise<boolean> {
  const server = `${container}/root/proc/${pid}`
  try {
    if (!writesLockFile(await readlink(`${server}/exe`))) return false
    // A container may see the processes of another one.
    if ((await readlink(`${server}/ns/mnt`)) !== (await readlink(`${container}/ns/mnt`))) return false
    const [used, own] = await Promise.all([stat(`${server}/cwd`, { bigint: true }), stat(directory, { bigint: true })])
    return used.dev === own.dev && used.ino === own.ino
  } catch {
    return false
  }
}
