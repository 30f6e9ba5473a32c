// Node.js 24 calls every process `MainThread`, which is the name that `top`, `pgrep`, `ss` and the kernel's log show.

import { writeFileSync } from 'node:fs'
import { readlink } from 'node:fs/promises'
import { basename } from 'node:path'

const NAME_FROM_NODE = 'MainThread'

/** Sets this process's name. `process.title` would also overwrite the command line, which tells the processes of one program apart. */
export function nameThisProcess(name: string): void {
  try {
    writeFileSync('/proc/self/comm', name)
  } catch {
    // The program works without its name, for example under a read-only /proc.
  }
}

/**
 * The name of a process, for a message. If the kernel reports only Node's default name, the name of the executable is used instead.
 * @param name the name that the kernel reports for the process
 */
export async function programName(name: string, pid: number): Promise<string> {
  return name === NAME_FROM_NODE ? basename(await readlink(`/proc/${pid}/exe`).catch(() => name)) : name
}
