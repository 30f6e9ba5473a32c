// Operations on whole directory trees, and searches for the files in a tree that have changed lately. These searches leave out the top
// directory, because a rename of the volume changes it.

import { existsSync, type StatsFs } from 'node:fs'
import { opendir, readFile, rename, statfs } from 'node:fs/promises'
import { createInterface } from 'node:readline'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { runProgram, startProgram } from '../../lib/process/program.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'

/** The disk space that a copy must leave free, because the node's containers and its manager need the disk too. */
const RESERVE = { share: 0.05, maxBytes: 1024 ** 3 }
const SPACE_CHECK_MS = 100

/** Writes everything to the disk that is cached for the file system of `path`. */
export async function syncDisk(path: string): Promise<void> {
  await runProgram('sync', ['-f', path])
}

export async function removeTree(path: string): Promise<void> {
  if (existsSync(path)) await runProgram('rm', ['-rf', '--one-file-system', '--', path])
}

/** Moves a directory tree, also across file systems. `to` must be absent or empty; the whole tree appears there atomically. */
export async function moveTree(from: string, to: string): Promise<void> {
  try {
    await rename(from, to)
  } catch (error) {
    if (errorCode(error) !== 'EXDEV') throw error
    const beside = `${to}.new`
    await removeTree(beside)
    await runProgram('cp', ['-a', '--', from, beside])
    await syncDisk(beside)
    await rename(beside, to)
  }
}

export function textIn(path: string): Promise<string> {
  return orIfAbsent(readFile(path, 'utf8'), '')
}

export async function isEmpty(path: string): Promise<boolean> {
  const directory = await orIfAbsent(opendir(path), undefined)
  if (directory) for await (const _entry of directory) return false
  return true
}

export interface TreeSize {
  /** everything but folders */
  readonly files: number
  /** the sum of the files' lengths */
  readonly sizeBytes: number
  /** about what a copy of the tree takes on a disk */
  readonly diskBytes: number
  /** the same for a copy whose holes are filled */
  readonly fullBytes: number
}

/**
 * @param directory may be a single file
 * @param onEntry called for each file and folder with its ctime and a fingerprint that changes with every write
 */
export async function measureTree(
  directory: string,
  signal: AbortSignal,
  onEntry?: (entry: string, changedMs: number) => void,
): Promise<TreeSize> {
  const args = ['-H', directory, '-ignore_readdir_race', '-printf', '%y %s %b %n %i %C@\\n']
  // find ends with 1 if a directory disappears while it is read.
  const { child, ended } = startProgram('find', args, { signal, tolerated: [1] })
  const size = { files: 0, sizeBytes: 0, diskBytes: 0, fullBytes: 0 }
  createInterface({ input: child.stdout }).on('line', (line) => {
    const [type, bytes, blocks, links, inode, changed] = line.split(' ')
    onEntry?.(`${inode} ${bytes} ${changed}\n`, 1000 * Number(changed))
    if (type !== 'd') size.files++
    if (type === 'f') size.sizeBytes += Number(bytes)
    const [usedBytes, names] = [512 * Number(blocks), type === 'd' ? 1 : Number(links) || 1]
    size.diskBytes += usedBytes / names
    size.fullBytes += Math.max(usedBytes, Number(bytes)) / names
  })
  await ended
  return size
}

/**
 * Turns the zeros in large files into holes, and keeps the files' times. Programs are left out, because the write would remove their
 * capabilities. On a file system without holes, the zeros keep taking up space.
 */
export async function digHoles(directory: string, signal: AbortSignal): Promise<void> {
  const script =
    'for file; do time=$(stat -c %y "$file") && { fallocate -d "$file"; touch -m -d "$time" "$file"; } || exit; done'
  const tests = ['-type', 'f', '-size', '+1024k', '!', '-perm', '/111']
  await runProgram('find', [`${directory}/`, ...tests, '-exec', 'sh', '-c', script, 'sh', '{}', '+'], { signal })
}

export function reserveBytes({ blocks, bsize }: StatsFs): number {
  return Math.min(blocks * bsize * RESERVE.share, RESERVE.maxBytes)
}

/** What a restore must leave free. On a disk that is nearly full, that is half of the rest, so that a small volume still comes back. */
export function restoreReserveBytes(space: StatsFs, freeBytes = space.bavail * space.bsize): number {
  return Math.min(reserveBytes(space), freeBytes / 2)
}

/** What a restore may write to a disk. */
export interface Room {
  readonly directory: string
  readonly besideBytes: number
  /** after the present data is deleted; undefined if that cannot make room */
  readonly inPlaceBytes?: number | undefined
}

/** @param freedBytes what is deleted first */
export async function restoreRoomBytes(directory: string, freedBytes = 0): Promise<number> {
  const space = await statfs(directory)
  const freeBytes = space.bavail * space.bsize + freedBytes
  return freeBytes - restoreReserveBytes(space, freeBytes)
}

/** Runs `write`, and aborts it when the disk of `path` is nearly full. @throws {CodedError} VOLUME_DISK_FULL */
export async function withDiskReserve<T>(
  path: string,
  clock: Clock,
  signal: AbortSignal,
  write: (signal: AbortSignal) => Promise<T>,
  leftBytes: (space: StatsFs) => number = reserveBytes,
): Promise<T> {
  const stop = new AbortController()
  const space = await statfs(path)
  const { bsize, bavail: before } = space
  const full = new CodedError(
    'VOLUME_DISK_FULL',
    `not enough disk space in ${path}: ${bytesSize(before * bsize)} were free, and ${bytesSize(leftBytes(space))} must stay free`,
  )
  const watch = async (): Promise<void> => {
    while (!stop.signal.aborted) {
      if ((await statfs(path)).bavail * bsize < leftBytes(space)) throw full
      await sleep(clock, SPACE_CHECK_MS, stop.signal)
    }
  }
  watch().catch((error: unknown) => stop.abort(error))
  try {
    return await write(AbortSignal.any([signal, stop.signal]))
  } catch (error) {
    throw /No space left|Disk quota|EDQUOT/i.test(String(error)) ? full : error
  } finally {
    stop.abort()
  }
}

export async function hasChangedSince(directory: string, sinceMs: number): Promise<boolean> {
  return (await findNewer(directory, sinceMs, ['-printf', 'x', '-quit'])) !== ''
}

/** The sum of the sizes of the files that have changed. Small files are left out, because they take no time to read. */
export async function bytesChangedSince(directory: string, sinceMs: number, signal: AbortSignal): Promise<number> {
  const sizes = await findNewer(directory, sinceMs, ['-type', 'f', '-size', '+256k', '-printf', '%s\\n'], signal)
  return sizes.split('\n').reduce((sum, size) => sum + Number(size), 0)
}

function findNewer(directory: string, sinceMs: number, rest: readonly string[], signal?: AbortSignal): Promise<string> {
  const tests = ['-ignore_readdir_race', '-mindepth', '1', '-newerct', `@${(sinceMs / 1000).toFixed(3)}`]
  // find ends with 1 if a directory disappears while it is read.
  return runProgram('find', [`${directory}/`, ...tests, ...rest], { signal, tolerated: [1] })
}

/**
 * When a file was last written, in wall time; undefined if none has changed since `sinceMs`. A file that is restored from a snapshot has a
 * new ctime, and a program can set any mtime, so the earlier of the two is used.
 */
export async function lastChangeSince(
  directory: string,
  sinceMs: number,
  signal: AbortSignal | undefined,
): Promise<number | undefined> {
  const lines = await findNewer(directory, sinceMs, ['-printf', '%C@ %T@\\n'], signal)
  if (lines === '') return undefined
  const writtenMs = (line: string): number => 1000 * Math.min(...line.split(' ').map(Number))
  return lines.split('\n').reduce((latest, line) => Math.max(latest, writtenMs(line)), 0)
}
