// Proves that nothing has written to a directory tree between two looks, so that a program can read it in between without a pause.

import { createHash } from 'node:crypto'
import { realClock } from '../../lib/time/awake-clock.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { markTime } from './changed-files.ts'
import { measureTree, type TreeSize } from './directories.ts'

export interface TreeLook extends TreeSize {
  /** Identifies the tree's state. undefined if the tree is being written, so that no later look could prove anything. */
  readonly state: string | undefined
}

/** A tree counts as quiet this long after its last change. That exceeds the tick of file times, which is 1 s on some file systems. */
const QUIET_MS = 2_000
const LOOK_EVERY_MS = 250

/** Looks at a tree. If it has just changed, this waits until it has been quiet for a moment, or changes again. */
export async function lookAtTree(directory: string, clock: Clock, signal: AbortSignal): Promise<TreeLook> {
  let first: string | undefined
  for (;;) {
    // A write through mmap changes a file's ctime only if the page was clean, so the flush comes before each look.
    const sinceMs = (await markTime(directory, clock)) - QUIET_MS
    const { state, lastChangeMs, ...size } = await walk(directory, clock, signal)
    if (lastChangeMs < sinceMs) return { ...size, state }
    first ??= state
    if (state !== first) return { ...size, state: undefined }
    await sleep(realClock(clock), LOOK_EVERY_MS, signal)
    signal.throwIfAborted()
  }
}

/** Whether no file or folder of the tree has changed since the look. */
export async function isAsSeen(directory: string, look: TreeLook, clock: Clock, signal: AbortSignal): Promise<boolean> {
  return look.state !== undefined && (await walk(directory, clock, signal)).state === look.state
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
    if (changedMs > lastChangeMs && changedMs <= clock.wallMs() + QUIET_MS) lastChangeMs = changedMs
  })
  return { ...size, state: hash.digest('hex'), lastChangeMs }
}
