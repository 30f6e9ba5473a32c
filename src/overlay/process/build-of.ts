// Identifies a build of swarmd-net by a hash of its main file, since two builds may have the same version number. swarmd replaces a running
// swarmd-net of another build.

import { createHash } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'

const LENGTH = 16

/**
 * @param program path of the main file
 * @throws system errors
 */
export async function buildOf(program: string): Promise<string> {
  return createHash('sha256')
    .update(await readFile(program))
    .digest('hex')
    .slice(0, LENGTH)
}

/** Returns a `buildOf` that reads the file again only after it has changed. swarmd asks before each call to swarmd-net. */
export function cachedBuildOf(program: string): () => Promise<string> {
  let last = { fingerprint: '', build: '' }
  return async () => {
    const { ino, size, ctimeMs } = await stat(program)
    const fingerprint = `${ino} ${size} ${ctimeMs}`
    if (fingerprint !== last.fingerprint) last = { fingerprint, build: await buildOf(program) }
    return last.build
  }
}
