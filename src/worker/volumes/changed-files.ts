// rsync skips a file whose size and modification time are equal on both sides. That misses writes within one clock tick, writes through
// mmap, files whose time was set back, and files that came to their path with a renamed folder. So the sender lists the files that may have
// changed since the last transfer, and the receiver changes the modification time of its copies of them, so that rsync does not skip them.

import type { Clock } from '../../lib/time/clock.ts'
import { syncDisk } from './directories.ts'
import { type KnownFolder, MAX_FOLDERS, type Scan, scanTree } from './scan-tree.ts'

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
