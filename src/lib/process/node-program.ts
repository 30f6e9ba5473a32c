import { existsSync } from 'node:fs'

/**
 * Returns a path with which this process can start Node.js. The package contains its own Node.js, and an upgrade may
 * remove that file while this process runs. The kernel keeps the removed file as long as the process runs, and the path
 * below /proc still leads to it.
 */
export function nodeProgram(): string {
  return existsSync(process.execPath) ? process.execPath : `/proc/${process.pid}/exe`
}
