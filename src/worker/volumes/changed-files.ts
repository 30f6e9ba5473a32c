// rsync skips a file whose size and modification time are equal on both sides. That misses writes within one clock tick, writes through
// mmap, and files whose time was set back. So the sender lists the files whose inode has changed since the last transfer, and the receiver
// gives its copies of them another time.

import { lstat, lutimes, realpath } from 'node:fs/promises'
import type { Clock } from '../../lib/clock.ts'
import { orIfAbsent, syncDisk } from './directories.ts'
import { startProgram } from './program.ts'

/** With a longer list, all files are compared. */
const MAX_LIST_BYTES = 8 * 1024 * 1024
/** The kernel's file times lag behind the clock by up to one tick. */
const TICK_MS = 20
/** A time in 1970 that no build tool uses. */
const OUTDATED_SECONDS = 86_399.5

/**
 * Returns a time after which every write changes an inode. A write through mmap does so only if its page was clean, so all pages are
 * written to the disk first.
 */
export async function markTime(directory: string, clock: Clock): Promise<number> {
  const atMs = clock.wallMs() - TICK_MS
  await syncDisk(directory)
  return atMs
}

/** See `Changes.paths`. */
export async function changedFiles(
  directory: string,
  sinceMs: number,
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  if (!(sinceMs > 0)) return undefined
  const tests = ['-ignore_readdir_race', '-type', 'f', '-newerct', `@${(sinceMs / 1000).toFixed(3)}`]
  // find ends with 1 if a directory disappears while it is read.
  const { child, ended } = startProgram('find', [`${directory}/`, ...tests, '-printf', '%P\\0'], {
    signal,
    tolerated: [1],
  })
  const chunks: Buffer[] = []
  let sizeBytes = 0
  child.stdout.on('data', (chunk: Buffer) => {
    sizeBytes += chunk.length
    if (sizeBytes <= MAX_LIST_BYTES) chunks.push(chunk)
  })
  await ended
  return sizeBytes <= MAX_LIST_BYTES ? Buffer.concat(chunks) : undefined
}

export async function markOutdated(directory: string, paths: Uint8Array): Promise<void> {
  const root = await realpath(directory, 'latin1')
  // latin1 keeps every byte of a name that is not UTF-8.
  for (const relative of Buffer.from(paths).toString('latin1').split('\0').slice(0, -1)) {
    const path = Buffer.from(`${root}/${relative}`, 'latin1')
    if (!(await orIfAbsent(lstat(path), undefined))?.isFile()) continue
    // The path comes from another node, and must not lead out of the copy.
    if (path.equals(await realpath(path, 'buffer'))) await lutimes(path, OUTDATED_SECONDS, OUTDATED_SECONDS)
  }
}
