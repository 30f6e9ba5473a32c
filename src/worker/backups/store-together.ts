// Stores directory trees as they were at one moment. A quiet tree is read in place, and a look afterwards proves that it has not changed.
// A busy one is copied while its writers are paused, and the quiet ones stand still from before that pause until they are read. A tree
// for which neither works gets a marked snapshot.

import type { FailedVolume, StoredSnapshot, StoredVolumes } from '../../api/backup-commands.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { measureTree, type TreeSize } from '../volumes/directories.ts'
import type { Moment } from '../volumes/local-copies.ts'
import { isAsSeen, lookAtTree, type TreeLook } from '../volumes/tree-look.ts'

export interface Reading {
  /** the folder with the files */
  readonly directory: string
  readonly size: TreeSize
  /** the monotonic time of the moment */
  readonly stillMs: number
  /**
   * `copy`: the folder is a local copy. `quiet`: it is the tree itself. `unproven`: the same, but the snapshot is marked until a look has
   * proved it. `busy`: the tree is being written, and the snapshot stays marked.
   */
  readonly kind: 'copy' | 'quiet' | 'unproven' | 'busy'
}

export interface TreeSnapshot extends StoredSnapshot {
  /** why the snapshot lacks a file; only a marked one can */
  readonly gap?: Error | undefined
  /** Replaces the snapshot by one with or without the mark. */
  withMark(isMarked: boolean): Promise<TreeSnapshot>
}

export interface Tree {
  /** runs once, before anything is read */
  prepare(): Promise<void>
  /** @throws if the tree is gone */
  directory(): Promise<string>
  save(reading: Reading): Promise<TreeSnapshot>
}

export interface Copier<T extends Tree> {
  hasRoomFor(tree: T, diskBytes: number): Promise<boolean>
  /** Copies the trees at one moment, and calls `work` after their writers have resumed. */
  during(trees: readonly T[], work: (moment: Moment) => Promise<void>): Promise<void>
  /** Deletes the copy that an earlier backup has left. */
  drop(tree: T): Promise<void>
}

export interface TogetherOptions<T extends Tree> {
  /** undefined: a busy tree gets a marked snapshot */
  readonly copier?: Copier<T> | undefined
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** These failures concern one tree. Any other would hit the next tree too, or the leader repeats the command after it. */
const TREE_FAULTS: ReadonlySet<string> = new Set([
  'HOOK_FAILED',
  'VOLUME_MISSING',
  'CONFLICT',
  'INVALID_PARAMETER',
  'SNAPSHOT_INCOMPLETE',
  'RESTIC_FAILED',
  'PROGRAM_FAILED',
])
const COPY_FAULTS: ReadonlySet<string> = new Set([
  'VOLUME_DISK_FULL',
  'PAUSE_TOO_LONG',
  'VOLUME_MISSING',
  'CONFLICT',
  'COPY_DIFFERS',
  'PROGRAM_FAILED',
  'PROGRAM_MISSING',
])
const NO_ROOM = 'the disk has no room for a local copy'

export function storeTogether<T extends Tree>(
  trees: readonly T[],
  options: TogetherOptions<T>,
): Promise<StoredVolumes> {
  return new Group(options).store(trees)
}

interface Seen {
  readonly directory: string
  readonly look: TreeLook
}

class Group<T extends Tree> {
  readonly #options: TogetherOptions<T>
  readonly #stored = new Map<T, StoredSnapshot>()
  readonly #failed = new Map<T, FailedVolume>()
  /** the trees that were written while they were read in place, with their marked snapshots */
  readonly #disturbed = new Map<T, StoredSnapshot | undefined>()
  /** the longest pause */
  #pauseMs = 0

  constructor(options: TogetherOptions<T>) {
    this.#options = options
  }

  async store(trees: readonly T[]): Promise<StoredVolumes> {
    const open = (): readonly T[] => trees.filter((tree) => !this.#failed.has(tree))
    for (const tree of trees) await this.#alone(tree, () => tree.prepare())
    // Each further attempt has one more tree among the busy ones.
    for (let known = -1; known < this.#disturbed.size; ) {
      known = this.#disturbed.size
      await this.#attempt(open())
    }
    const snapshots = trees.map((tree) => this.#failed.get(tree) ?? plain(this.#stored.get(tree)!))
    return { pauseMs: this.#pauseMs, snapshots }
  }

  async #attempt(trees: readonly T[]): Promise<void> {
    const { clock, signal } = this.#options
    const seen = new Map<T, Seen>()
    const look = async (tree: T): Promise<void> => {
      const directory = await tree.directory()
      seen.set(tree, { directory, look: await lookAtTree(directory, clock, signal) })
    }
    for (const tree of trees) await this.#alone(tree, () => look(tree))
    const sizeOf = (tree: T): number => seen.get(tree)!.look.diskBytes
    const isBusy = (tree: T): boolean => this.#disturbed.has(tree) || seen.get(tree)!.look.state === undefined
    const busy = [...seen.keys()].filter(isBusy).sort((a, b) => sizeOf(a) - sizeOf(b))
    const quiet = [...seen].filter(([tree]) => !isBusy(tree))
    const obstacles = await this.#withCopies(busy, async (copied, { directories, stillMs }) => {
      const known = this.#disturbed.size
      for (const [tree, one] of quiet) {
        await this.#alone(tree, () => this.#storeQuiet(tree, one, stillMs))
        if (this.#disturbed.size > known) return
      }
      for (const [at, tree] of copied.entries())
        await this.#alone(tree, () => this.#storeCopy(tree, directories[at]!, stillMs))
    })
    for (const [tree, obstacle] of obstacles)
      await this.#alone(tree, () => this.#storeBusy(tree, seen.get(tree)!.look, obstacle))
  }

  /**
   * Calls `work` once, with copies of as many of the trees as possible. Returns why each of the others has none.
   * @param busy the smallest first
   */
  async #withCopies(
    busy: readonly T[],
    work: (copied: readonly T[], moment: Moment) => Promise<void>,
  ): Promise<ReadonlyMap<T, string>> {
    const { copier, clock } = this.#options
    const obstacles = new Map<T, string>(copier ? [] : busy.map((tree) => [tree, '']))
    const rest = copier ? [...busy] : []
    while (copier && rest.length > 0) {
      let isCopied = false
      try {
        await copier.during(rest, (moment) => {
          isCopied = true
          this.#pauseMs = Math.max(this.#pauseMs, moment.pauseMs)
          return work(rest, moment)
        })
        return obstacles
      } catch (error) {
        const code = errorCode(error) ?? ''
        if (isCopied || !COPY_FAULTS.has(code)) throw error
        // The smaller trees may fit without the largest. After any other failure, a second try could pause the writers in vain.
        for (const tree of rest.splice(code === 'VOLUME_DISK_FULL' ? -1 : 0)) obstacles.set(tree, errorMessage(error))
      }
    }
    await work([], { directories: [], pauseMs: 0, stillMs: clock.nowMs() })
    return obstacles
  }

  /**
   * A snapshot gets its tags before anything is proved, and to change them takes a second start of restic. So the mark is left out at first
   * only if a snapshot from a copy can follow, which takes this one's place even in a store that refuses to delete it.
   */
  async #storeQuiet(tree: T, { directory, look }: Seen, stillMs: number): Promise<void> {
    const { copier, clock, signal } = this.#options
    const canCopy = (await copier?.hasRoomFor(tree, look.diskBytes)) ?? false
    let snapshot: TreeSnapshot | undefined
    let gap: unknown
    try {
      snapshot = await tree.save({ directory, size: look, stillMs, kind: canCopy ? 'quiet' : 'unproven' })
      gap = snapshot.gap
    } catch (error) {
      // A file that is deleted during the read is unreadable to restic.
      if (errorCode(error) !== 'SNAPSHOT_INCOMPLETE') throw error
      gap = error
    }
    if (await isAsSeen(directory, look, clock, signal)) {
      if (!snapshot || gap) throw gap
      this.#stored.set(tree, canCopy ? snapshot : await snapshot.withMark(false))
      await copier?.drop(tree)
    } else if (snapshot && !canCopy) this.#failed.set(tree, inconsistent(snapshot, copier ? NO_ROOM : ''))
    // If the mark cannot be set, the snapshot from a copy is all the more needed.
    else this.#disturbed.set(tree, await snapshot?.withMark(true).catch(() => undefined))
  }

  async #storeCopy(tree: T, directory: string, stillMs: number): Promise<void> {
    const size = await measureTree(directory, this.#options.signal)
    this.#stored.set(tree, await tree.save({ directory, size, stillMs, kind: 'copy' }))
  }

  async #storeBusy(tree: T, size: TreeSize, obstacle: string): Promise<void> {
    const directory = await tree.directory()
    const stillMs = this.#options.clock.nowMs()
    const snapshot = this.#disturbed.get(tree) ?? (await tree.save({ directory, size, stillMs, kind: 'busy' }))
    this.#failed.set(tree, inconsistent(snapshot, obstacle))
  }

  async #alone(tree: T, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      if (!TREE_FAULTS.has(errorCode(error) ?? '')) throw error
      this.#failed.set(tree, { failure: errorMessage(error) })
    }
  }
}

function inconsistent({ snapshotId }: StoredSnapshot, obstacle: string): FailedVolume {
  return { failure: `it was written while it was read${obstacle && `, and ${obstacle}`}`, markedId: snapshotId }
}

function plain({ snapshotId, timeMs, sizeBytes, addedBytes }: StoredSnapshot): StoredSnapshot {
  return { snapshotId, timeMs, sizeBytes, addedBytes }
}
