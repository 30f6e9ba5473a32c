// Verifies that nothing wrote to a directory tree between two scans, so that a program can read it in between without a pause.

import { createHash } from 'node:crypto'
import { realClock } from '../../lib/time/awake-clock.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { markTime } from './changed-files.ts'
import { measureTree, type TreeSize } from './directories.ts'

export interface TreeLook extends TreeSize {
  /** Identifies the tree's state. undefined if the tree is being written, so that a later scan could verify nothing. */
  readonly state: string | undefined
  /** the wall time from which on every write has changed a ctime */
  readonly sinceMs: number
}

/** A tree counts as quiet this long after its last change. A large tree is watched for longer, because a wasted read costs more. */
const QUIET_MS = { least: 1_000, perGib: 1_000, most: 60_000 }
/** Some file systems keep times in whole seconds, so a further write may not change them. */
const COARSE_TICK_MS = 1_000
const LOOKS_WHILE_WAITING = 8

/** Scans a tree. If it has just changed, this waits until it has been quiet for a moment, or changes again. */
export async function lookAtTree(directory: string, clock: Clock, signal: AbortSignal): Promise<TreeLook> {
  let first: string | undefined
  let sinceMs: number | undefined
  for (;;) {
    // A write through mmap changes a file's ctime only if the page was clean, so the flush comes before each scan.
    const flushedMs = await markTime(directory, clock)
    sinceMs ??= flushedMs
    const { state, lastChangeMs, ...size } = await walk(directory, clock, signal)
    const quietMs = Math.min(Math.max(QUIET_MS.least, (QUIET_MS.perGib * size.diskBytes) / 1024 ** 3), QUIET_MS.most)
    if (latestWriteMs(lastChangeMs) + quietMs < flushedMs) return { ...size, state, sinceMs }
    first ??= state
    if (state !== first) return { ...size, state: undefined, sinceMs }
    await sleep(realClock(clock), quietMs / LOOKS_WHILE_WAITING, signal)
    signal.throwIfAborted()
  }
}

/** Whether the tree is unchanged since the scan `look`. */
export async function isAsSeen(directory: string, look: TreeLook, clock: Clock, signal: AbortSignal): Promise<boolean> {
  return look.state !== undefined && (await walk(directory, clock, signal)).state === look.state
}

/** The latest time at which a file with this ctime may have been written. */
export function latestWriteMs(changedMs: number): number {
  return changedMs % COARSE_TICK_MS === 0 ? changedMs + COARSE_TICK_MS : changedMs
}

async function walk(
  directory: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<TreeSize & { readonly state: string; readonly lastChangeMs: number }> {
  const hash = createHash('sha256')
  let lastChangeMs = 0
  const size = await measureTree(directory, signal, (entry, changedMs) => {
    hash.update(entry)
    // A time in the future is from before the clock was set back. A write would change it.
    if (changedMs > lastChangeMs && changedMs <= clock.wallMs() + COARSE_TICK_MS) lastChangeMs = changedMs
  })
  return { ...size, state: hash.digest('hex'), lastChangeMs }
}
