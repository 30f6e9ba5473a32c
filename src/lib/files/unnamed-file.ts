// A file without a name gives a secret to a child process. Nothing is left of it when the processes end, even if they are killed.

import { closeSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const IN_MEMORY = '/dev/shm'

/**
 * @returns the descriptor of a file with these bytes, which the caller closes
 * @throws Node's errors
 */
export function openUnnamedFile(bytes: Buffer): number {
  const folder = privateFolder()
  const file = openSync(join(folder, 'file'), 'wx+', 0o600)
  try {
    rmSync(folder, { recursive: true })
    // Writes with a position leave the offset at 0. On macOS, a reader of /dev/fd/N shares that offset.
    for (let done = 0; done < bytes.length; ) done += writeSync(file, bytes, done, bytes.length - done, done)
    return file
  } catch (error) {
    closeSync(file)
    throw error
  }
}

/** In memory if possible. macOS has no such folder, and a pipeline's container may not be allowed to write there. */
function privateFolder(): string {
  try {
    return mkdtempSync(join(IN_MEMORY, 'swarmctl-'))
  } catch {
    return mkdtempSync(join(tmpdir(), 'swarmctl-'))
  }
}
