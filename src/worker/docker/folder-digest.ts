// Tells a copy of a database's folder from an outdated or unfinished one, without reading any file. Only what `rsync -a`, `cp -a` and `tar`
// all preserve counts: not the sizes and times of directories, fractions of a second, or sockets.

import { createHash } from 'node:crypto'
import type { BigIntStats } from 'node:fs'
import { lstat, opendir, readlink } from 'node:fs/promises'
import { MAX_DIGESTED_ENTRIES } from '../../api/mounts/bind-sources.ts'
import { fewAtOnce } from '../../lib/async/few-at-once.ts'
import { errorCode } from '../../lib/errors.ts'

/** A call on a disk that hangs holds one of Node's four threads. */
const CALLS_AT_ONCE = 2
const SLASH = Buffer.from('/')

/** The digest of the paths, sizes and modification times of all files. See `DigestFolder` for its other results. */
export async function folderDigest(
  directory: string,
  signal: AbortSignal,
  maxEntries = MAX_DIGESTED_ENTRIES,
): Promise<string | undefined> {
  const root = Buffer.from(directory)
  try {
    const files = await filesIn(root, maxEntries, signal)
    if (!files) return ''
    if (files.length === 0) return undefined
    const facts: string[] = []
    await fewAtOnce(files, CALLS_AT_ONCE, async (path, at) => {
      signal.throwIfAborted()
      facts[at] = `${path.toString('latin1', root.length)}\0${await factsOf(path)}\0`
    })
    return createHash('sha256').update(facts.sort().join(''), 'latin1').digest('base64url')
  } catch {
    return (await isMissing(root)) ? undefined : ''
  }
}

/** The paths of files and links, as bytes, because a name may be no UTF-8. undefined if the folder has too many entries. */
async function filesIn(root: Buffer, maxEntries: number, signal: AbortSignal): Promise<readonly Buffer[] | undefined> {
  const directories = [root]
  const files: Buffer[] = []
  let count = 0
  for (const directory of directories) {
    // Node's types lack this encoding.
    for await (const entry of await opendir(directory, { encoding: 'buffer' as BufferEncoding, bufferSize: 1024 })) {
      signal.throwIfAborted()
      if (++count > maxEntries) return undefined
      const path = Buffer.concat([directory, SLASH, Buffer.from(entry.name)])
      if (entry.isDirectory()) directories.push(path)
      else if (entry.isFile() || entry.isSymbolicLink()) files.push(path)
    }
  }
  return files
}

async function factsOf(path: Buffer): Promise<string> {
  const stats: BigIntStats = await lstat(path, { bigint: true })
  if (stats.isSymbolicLink()) return `to ${await readlink(path, 'latin1')}`
  return `${stats.size} ${stats.mtimeNs / 1_000_000_000n}`
}

function isMissing(path: Buffer): Promise<boolean> {
  return lstat(path).then(
    () => false,
    (error: unknown) => errorCode(error) === 'ENOENT',
  )
}
