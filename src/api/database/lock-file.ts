// The lock file of PostgreSQL names a process, which no other container can see. The other servers that the guess knows have a lock that holds
// against other containers.

export const LOCK_FILE = 'postmaster.pid'

/** @param text the beginning of the file. A server in single-user mode writes its number with a minus. */
export function pidInLockFile(text: string): string | undefined {
  return /^-?(\d+)\n/.exec(text)?.[1]
}

/** @param path of a process's program. The kernel appends a word if an upgrade has replaced that file. */
export function writesLockFile(path: string): boolean {
  return /\/(postgres|postmaster)( \(deleted\))?$/.test(path)
}
