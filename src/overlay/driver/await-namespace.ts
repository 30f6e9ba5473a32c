// Waits for the network namespace of a starting container. The engine creates an empty file, and then mounts the namespace on it. The
// kernel reports the file but not the mount, so only the short time between the two needs polls.

import { existsSync, type FSWatcher, statfsSync, watch } from 'node:fs'
import { basename, dirname } from 'node:path'
import { type Clock, sleep } from '../../lib/time/clock.ts'

/** The file system type that statfs returns for a mounted namespace. */
const NSFS = 0x6e736673
/**
 * The DNS rules must be in the namespace before the container's program starts, and an older engine starts it more than 100 ms after
 * creating the namespace.
 */
const QUICK_POLL_MS = 5
/** If the namespace is still missing after this many quick polls, the container's start has failed or hangs. */
const QUICK_POLLS = 12_000
/** These polls find a file whose event was lost. */
const SLOW_POLL_MS = 1000

/** Resolves when `path` is a namespace, or when `signal` aborts. */
export async function awaitNamespace(path: string, clock: Clock, signal: AbortSignal): Promise<void> {
  const mayExist = new AbortController()
  const watcher = watchFor(path, () => mayExist.abort())
  while (!mayExist.signal.aborted && !signal.aborted && !existsSync(path))
    await sleep(clock, SLOW_POLL_MS, signal, mayExist.signal)
  watcher?.close()
  for (let polls = 0; !signal.aborted && !hasNamespace(path); polls++)
    await sleep(clock, polls < QUICK_POLLS ? QUICK_POLL_MS : SLOW_POLL_MS, signal)
}

export function hasNamespace(path: string): boolean {
  try {
    // An exception costs far more than the system call.
    return existsSync(path) && statfsSync(path).type === NSFS
  } catch {
    return false
  }
}

/** Calls `onSign` when the file appears, and also if its folder cannot be watched, as when the machine has no inotify watches left. */
function watchFor(path: string, onSign: () => void): FSWatcher | undefined {
  try {
    return watch(dirname(path), { persistent: false }, (_event, name) => {
      if (name === basename(path)) onSign()
    }).on('error', onSign)
  } catch {
    onSign()
    return undefined
  }
}
