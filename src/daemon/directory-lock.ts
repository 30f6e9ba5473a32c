// Allows one swarmd at a time for each data root. The lock disappears with its process, so a crash or a power loss leaves no stale lock,
// and a full disk does not prevent a start.

import { createHash } from 'node:crypto'
import { realpath } from 'node:fs/promises'
import { CodedError } from '../lib/errors.ts'
import { holderOf, SocketLock } from '../lib/process/socket-lock.ts'

const TRIES = 100
/**
 * Describes a process that holds the lock but does not report its process id. It need not be swarmd, because any user of the machine can
 * take the name of an abstract socket.
 */
const NAMELESS = 'a process whose id is unknown'

/**
 * Locks the directory. If several processes try at the same time, exactly one succeeds.
 * @throws {CodedError} ALREADY_RUNNING
 */
export async function lockDirectory(directory: string): Promise<SocketLock> {
  const hash = createHash('sha256').update(await realpath(directory))
  const path = `\0swarmd-of-${hash.digest('hex').slice(0, 32)}`
  let pid: string | undefined
  // If the holder of the lock ends between `take` and `holderOf`, `pid` is undefined and the lock is free, so the loop
  // tries again.
  for (let i = 0; i < TRIES && pid === undefined; i++) {
    const lock = await SocketLock.take(path, String(process.pid))
    if (lock) return lock
    pid = await holderOf(path)
  }
  const [holder, own] = pid ? [`swarmd with process id ${pid}`, 'this one'] : [NAMELESS, 'this swarmd']
  throw new CodedError(
    'ALREADY_RUNNING',
    `${directory} is in use by ${holder}: stop it first, or give ${own} its own --data-root`,
  )
}
