// rsync skips a file whose size and modification time are equal on both sides. That misses writes within one clock tick, writes through
// mmap, files whose time was set back, and files that came to their path with a renamed folder. So the sender lists the files that may have
// changed since the last transfer, and the receiver changes the modification time of its copies of them, so that rsync does not skip them.

import { startProgram } from '../../lib/process/program.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { hasHoles } from './blocks/digests.ts'
import { LARGE_FILE_TESTS, MAX_LARGE_FILES, MAX_PATH_BYTES } from './blocks/patch.ts'
import { syncDisk } from './directories.ts'

const MAX_VOLUMES = 1_024
/** A safety margin for comparing file times, which lag behind the clock by up to one tick of the kernel. */
const TICK_MS = 20
/**
 * Returns a time after which every write updates the file's ctime. A write through mmap does so only if its page was clean, so all pages
 * are flushed to the disk first.
 */
export async function markTime(directory: string, clock: Clock): Promise<number> {
  const atMs = clock.wallMs() - TICK_MS
  await syncDisk(directory)
  return atMs
}

export interface Pass {
  readonly directory: string
  /** the time up to which the receiver has all changes, which is the `untilMs` of its last complete transfer; 0 if there was none */
  readonly sinceMs: number
  readonly untilMs: number
  /** What rsync reads. `live`: the directory while tasks write to it. `still`: the directory while nothing writes. `clone`: a snapshot. */
  readonly reads: 'live' | 'still' | 'clone'
}

interface Memory {
  /** the volume's folders as the last scan has found them, by path */
  folders: ReadonlyMap<string, KnownFolder>
  /** the latest `untilMs` of all transfers of this volume */
  latestMs: number
}

/** Finds the changed files of a node's volumes. Its cache of their folders only keeps the lists short, and may be dropped at any time. */
export class ChangedFiles {
  /** what is remembered of each volume, by the volume's directory; the least recently used volume comes first */
  readonly #memories = new Map<string, Memory>()

  /** Calls `send` with the files that the receiver has to compare. */
  async during(pass: Pass, signal: AbortSignal, send: (scan: Scan) => Promise<void>): Promise<void> {
    const { directory, untilMs, reads } = pass
    // If the clock was set back, file times are unreliable, so all files are compared.
    const sinceMs = pass.sinceMs > 0 && pass.sinceMs <= untilMs ? pass.sinceMs : 0
    const memory = this.#memoryOf(directory)
    const earlierMs = memory.latestMs
    memory.latestMs = Math.max(earlierMs, untilMs)
    const look = async (isReadNext: boolean): Promise<Scan> => {
      const scan = await scanTree(directory, isReadNext || reads === 'clone' ? sinceMs : 0, memory.folders, signal)
      // A newly found folder counts as known from this transfer's `untilMs` on only if rsync reads after this scan, and no other transfer
      // with the same or a later `untilMs` has run. Otherwise it counts as known only to later transfers.
      const isFirst = isReadNext && earlierMs < untilMs && memory.latestMs === untilMs
      memory.folders = remembered(scan.inodes, memory.folders, isFirst ? untilMs : memory.latestMs + 1)
      return scan
    }
    try {
      await send(await look(reads !== 'clone'))
      // Scan again: a folder that was moved during the transfer may be moved back before the next transfer.
      if (reads === 'live') await look(false)
    } catch (error) {
      if (reads === 'live') memory.folders = new Map()
      throw error
    }
  }

  #memoryOf(directory: string): Memory {
    const memory = this.#memories.get(directory) ?? { folders: new Map(), latestMs: 0 }
    this.#memories.delete(directory)
    let folders = [...this.#memories.values()].reduce((sum, one) => sum + one.folders.size, 0)
    for (const [oldest, one] of this.#memories) {
      if (folders <= MAX_FOLDERS && this.#memories.size < MAX_VOLUMES) break
      folders -= one.folders.size
      this.#memories.delete(oldest)
    }
    this.#memories.set(directory, memory)
    return memory
  }
}

function remembered(
  inodes: ReadonlyMap<string, string>,
  before: ReadonlyMap<string, KnownFolder>,
  fromMs: number,
): ReadonlyMap<string, KnownFolder> {
  const folders = new Map<string, KnownFolder>()
  for (const [path, inode] of inodes) {
    const known = before.get(path)
    folders.set(path, known?.inode === inode ? known : { inode, fromMs })
  }
  return folders
}

/** The size limit for the list of changed files. If the list would be longer, all files are compared instead. */
const MAX_LIST_BYTES = 8 * 1024 * 1024
/** The most folders whose inodes are remembered between scans. */
const MAX_FOLDERS = 100_000

interface KnownFolder {
  readonly inode: string
  /** Every transfer whose `untilMs` is this time or later has found the folder's path with this same inode. */
  readonly fromMs: number
}

export interface Scan {
  /** the files that may have changed, in the format of `Changes.paths`; undefined: all files */
  readonly paths: Uint8Array | undefined
  /**
   * The large files to compare block by block. In a first transfer the receiver has nothing to compare, so only files with
   * holes are listed.
   */
  readonly largeFiles: readonly string[]
  /** inode numbers of the folders, by path */
  readonly inodes: ReadonlyMap<string, string>
}

/**
 * Lists the files of a volume whose content may have changed since a given time: files with a newer ctime, and all files below a folder
 * that may have been renamed. A rename changes the ctime of the folder and of its new parent, but not that of the files. New files change
 * their folder's ctime too, so a folder that is known to have stayed at its path is ignored.
 * @param sinceMs 0: all files count as changed
 */
async function scanTree(
  directory: string,
  sinceMs: number,
  known: ReadonlyMap<string, KnownFolder>,
  signal: AbortSignal,
): Promise<Scan> {
  const newer = ['-newerct', `@${(sinceMs / 1000).toFixed(3)}`]
  // Each record that find prints begins with a letter for its type, in upper case if the ctime is later than `sinceMs`.
  const print = (type: string, fields: string): readonly string[] => [
    '(',
    ...newer,
    '-printf',
    `${type.toUpperCase()}${fields}\\0`,
    '-o',
    '-printf',
    `${type}${fields}\\0`,
    ')',
  ]
  const tests = [
    ...['-type', 'd', ...print('d', '%d %i %C@ %T@ %P')],
    ...(sinceMs > 0 ? [',', '-type', 'f', ...print('f', '%P')] : []),
    ...[',', ...LARGE_FILE_TESTS, ...print('l', '%s %b %P')],
  ]
  // find ends with 1 if a directory disappears while it is read.
  const { child, ended } = startProgram('find', [`${directory}/`, '-ignore_readdir_race', ...tests], {
    signal,
    tolerated: [1],
  })
  const walk = new Walk(sinceMs, known)
  let rest = ''
  child.stdout.on('data', (chunk: Buffer) => {
    // latin1 keeps every byte of a name that is not UTF-8.
    const records = (rest + chunk.toString('latin1')).split('\0')
    rest = records.pop() ?? ''
    for (const record of records) walk.take(record)
  })
  await ended
  return walk.result()
}

/** Processes find's records, in which each folder directly precedes its contents. */
class Walk {
  readonly #sinceMs: number
  readonly #known: ReadonlyMap<string, KnownFolder>
  readonly #inodes = new Map<string, string>()
  /** by depth: whether the inodes of the current folder and of those above it have changed */
  readonly #changed: boolean[] = []
  /** the paths of the changed files so far; undefined if all files count as changed */
  #paths: string[] | undefined
  #sizeBytes = 0
  readonly #large = { changed: [] as string[], unchanged: [] as string[] }
  /** the path prefix of everything below the last renamed folder */
  #renamed: string | undefined

  constructor(sinceMs: number, known: ReadonlyMap<string, KnownFolder>) {
    this.#sinceMs = sinceMs
    this.#known = known
    this.#paths = sinceMs > 0 ? [] : undefined
  }

  take(record: string): void {
    const type = record[0]
    if (type === 'd' || type === 'D') this.#takeFolder(record.slice(1), type === 'D')
    else if (type === 'l' || type === 'L') this.#takeLarge(record.slice(1), type === 'L')
    else if (type === 'F' || this.#isInRenamed(record.slice(1))) {
      this.#sizeBytes += record.length
      if (this.#sizeBytes > MAX_LIST_BYTES) this.#paths = undefined
      this.#paths?.push(`${record.slice(1)}\0`)
    }
  }

  result(): Scan {
    const { changed, unchanged } = this.#large
    const largeFiles = this.#paths ? changed : [...changed, ...unchanged].slice(0, MAX_LARGE_FILES)
    return { paths: this.#paths && Buffer.from(this.#paths.join(''), 'latin1'), largeFiles, inodes: this.#inodes }
  }

  #takeLarge(fields: string, hasChanged: boolean): void {
    const [size, blocks, ...words] = fields.split(' ')
    const path = words.join(' ')
    if (path.length > MAX_PATH_BYTES || (this.#sinceMs === 0 && !hasHoles(Number(size), Number(blocks)))) return
    const list = hasChanged || this.#isInRenamed(path) ? this.#large.changed : this.#large.unchanged
    if (list.length < MAX_LARGE_FILES) list.push(copyOf(path))
  }

  #takeFolder(fields: string, hasChanged: boolean): void {
    const [level = '', inode = '', changedAt, modifiedAt, ...words] = fields.split(' ')
    const [depth, path] = [Number(level), words.join(' ')]
    // A substring would keep the whole chunk of output in memory, so the map gets copies.
    if (this.#inodes.size < MAX_FOLDERS) this.#inodes.set(copyOf(path), copyOf(inode))
    this.#changed[depth] = hasChanged
    if (!hasChanged || this.#changed[depth - 1] === false || this.#isInRenamed(path)) return
    const known = this.#known.get(path)
    const hasStayed = known?.inode === inode && known.fromMs <= this.#sinceMs
    // A new file sets both the ctime and the mtime of its folder, while renaming the folder sets only its ctime. So different times reveal
    // a folder that was moved away and back between two scans.
    if (hasStayed && (depth === 0 || changedAt === modifiedAt)) return
    if (depth === 0) this.#paths = undefined
    else this.#renamed = `${path}/`
  }

  #isInRenamed(path: string): boolean {
    return this.#renamed !== undefined && path.startsWith(this.#renamed)
  }
}

function copyOf(text: string): string {
  return Buffer.from(text, 'latin1').toString('latin1')
}
