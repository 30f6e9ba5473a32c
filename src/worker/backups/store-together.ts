// Stores directory trees as they were at one moment. A quiet tree is read in place, and a scan afterwards verifies that it has not changed.
// For a busy tree, the busy parts or all files are copied while its writers are paused. Files that are not copied must stay unchanged from
// before that pause until they are read. If none of this works, the tree gets a marked snapshot. A folder that only the default
// includes gives way to the other trees: if it cannot be copied with them, it gets a moment of its own.

import type { FailedVolume, StoredSnapshot, StoredVolumes } from '../../api/messages/backup-commands.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type BusyParts, findBusyParts, isRestAsSeen, type PartsCopy } from '../volumes/busy-parts.ts'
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
   * `copy`: the folder is a local copy. `unproven`: it is the tree itself, and the snapshot is marked until a scan has verified it. `busy`:
   * the tree is being written, and the snapshot stays marked.
   */
  readonly kind: 'copy' | 'unproven' | 'busy'
  /** what has to be read in place of the tree's busy parts */
  readonly partsCopy?: PartsCopy | undefined
}

export interface TreeSnapshot extends StoredSnapshot {
  /** why the snapshot lacks a file; only a marked one can */
  readonly gap?: Error | undefined
  /** A draft is dated 1970, and does not serve as the marked snapshot that a user may restore. */
  readonly isDraft?: boolean
  /** Makes a snapshot without the mark from this one. @throws {CodedError} REPOSITORY_LOCKED */
  unmark(): Promise<StoredSnapshot>
}

export interface Tree {
  /** whether it is a folder that only the default includes */
  readonly isByDefault?: boolean | undefined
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
  /** The same for a part of each tree. */
  duringParts(trees: readonly T[], parts: readonly BusyParts[], work: (moment: Moment) => Promise<void>): Promise<void>
  /** Deletes the copy that an earlier backup has left. */
  drop(tree: T): Promise<void>
}

export interface TogetherOptions<T extends Tree> {
  /** undefined: a busy tree gets a marked snapshot */
  readonly copier?: Copier<T> | undefined
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** These failures affect only one tree. Any other failure would affect the next tree too, or makes the leader repeat the command. */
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
const WRITTEN = 'it was written while it was read'
/** Copying a whole tree compares all files during the pause. Above this many files, copying only the busy parts is faster. */
const MANY_FILES = 10_000
/** A tree this small is copied entirely, so that no later write can make it inconsistent with the other trees. */
const SMALL = { files: 500, diskBytes: 16 * 1024 ** 2 }

export function storeTogether<T extends Tree>(
  trees: readonly T[],
  options: TogetherOptions<T>,
): Promise<StoredVolumes> {
  return new Group(options).store(trees)
}

interface Seen {
  readonly directory: string
  readonly look: TreeLook
  readonly canCopy: boolean
}

interface Disturbance {
  /** the marked snapshot of the read during which the tree changed */
  readonly snapshot: StoredSnapshot | undefined
  readonly sinceMs: number
  /** whether only a copy of all files is left to try */
  readonly needsWholeCopy: boolean
}

class Group<T extends Tree> {
  readonly #options: TogetherOptions<T>
  readonly #stored = new Map<T, StoredSnapshot>()
  readonly #failed = new Map<T, FailedVolume>()
  /** the trees that changed while they were read in place */
  readonly #disturbed = new Map<T, Disturbance>()
  /** the folders that are stored after the other trees, because a copy of all has failed */
  readonly #postponed = new Set<T>()
  /** whether a tree was disturbed or postponed in the present attempt */
  #isInVain = false
  /** the longest pause */
  #pauseMs = 0

  constructor(options: TogetherOptions<T>) {
    this.#options = options
  }

  async store(trees: readonly T[]): Promise<StoredVolumes> {
    for (const tree of trees) await this.#alone(tree, () => tree.prepare())
    await this.#repeat(() => trees.filter((tree) => !this.#postponed.has(tree)))
    await this.#repeat(() => [...this.#postponed])
    const snapshots = trees.map((tree) => this.#failed.get(tree) ?? plain(this.#stored.get(tree)!))
    return { pauseMs: this.#pauseMs, snapshots }
  }

  /** The loop terminates, because a tree is disturbed at most twice, and postponed at most once. */
  async #repeat(trees: () => readonly T[]): Promise<void> {
    do {
      this.#isInVain = false
      await this.#attempt(trees().filter((tree) => !this.#failed.has(tree)))
    } while (this.#isInVain)
  }

  async #attempt(trees: readonly T[]): Promise<void> {
    const seen = new Map<T, Seen>()
    // The folders of the default are scanned first and read last, so that the other trees need not stay unchanged for longer.
    for (const tree of trees.toSorted((a, b) => defaultsLast(b, a)))
      await this.#alone(tree, async () => void seen.set(tree, await this.#see(tree)))
    const sizeOf = (tree: T): number => seen.get(tree)!.look.diskBytes
    const isBusy = (tree: T): boolean => this.#disturbed.has(tree) || seen.get(tree)!.look.state === undefined
    const busy = [...seen.keys()].filter(isBusy).sort((a, b) => sizeOf(a) - sizeOf(b))
    const quiet = [...seen.keys()].filter((tree) => !isBusy(tree))
    const storeAll = async (
      stillMs: number,
      store: (tree: T, at: number) => Promise<void>,
      copied: readonly T[],
    ): Promise<void> => {
      for (const tree of [...quiet, ...copied].sort(defaultsLast)) {
        if (this.#isInVain) return
        const at = copied.indexOf(tree)
        await this.#alone(tree, () => (at < 0 ? this.#storeInPlace(tree, seen.get(tree)!, stillMs) : store(tree, at)))
      }
    }
    const parts = await this.#busyParts(busy, seen)
    if (parts) {
      const failure = await this.#copying(
        busy,
        (work) => this.#options.copier!.duringParts(busy, parts, work),
        ({ directories, stillMs }) => {
          const copyAt = (at: number): PartsCopy => ({ parts: parts[at]!, directory: directories[at]! })
          return storeAll(stillMs, (tree, at) => this.#storeInPlace(tree, seen.get(tree)!, stillMs, copyAt(at)), busy)
        },
      )
      if (!failure) return
    }
    const obstacles = await this.#withCopies(busy, (copied, { directories, stillMs }) =>
      storeAll(stillMs, (tree, at) => this.#storeCopy(tree, directories[at]!, stillMs), copied),
    )
    for (const [tree, obstacle] of obstacles)
      await this.#alone(tree, () => this.#storeBusy(tree, seen.get(tree)!.look, obstacle))
  }

  async #see(tree: T): Promise<Seen> {
    const { copier, clock, signal } = this.#options
    const directory = await tree.directory()
    const look = await lookAtTree(directory, clock, signal)
    return { directory, look, canCopy: (await copier?.hasRoomFor(tree, look.diskBytes)) ?? false }
  }

  /** The busy parts of each tree; undefined if whole copies are as good, or one tree needs that. All must share one pause. */
  async #busyParts(busy: readonly T[], seen: ReadonlyMap<T, Seen>): Promise<readonly BusyParts[] | undefined> {
    const { copier, signal } = this.#options
    const isWorthIt = busy
      .map((tree) => seen.get(tree)!)
      .some(({ canCopy, look }) => !canCopy || look.files > MANY_FILES)
    if (!copier || !isWorthIt || busy.some((tree) => this.#disturbed.get(tree)?.needsWholeCopy)) return undefined
    const all: BusyParts[] = []
    for (const tree of busy) {
      const { directory, look } = seen.get(tree)!
      const isSmall = look.files <= SMALL.files && look.diskBytes <= SMALL.diskBytes
      const { sinceMs } = this.#disturbed.get(tree) ?? look
      const parts = await findBusyParts(directory, isSmall ? 0 : sinceMs, signal)
      if (!parts) return undefined
      all.push(parts)
    }
    return all
  }

  /**
   * Calls `work` once, with copies of as many of the trees as possible. Returns why each of the others has none. If it postpones a
   * folder instead, the attempt is in vain.
   * @param busy the smallest first
   */
  async #withCopies(
    busy: readonly T[],
    work: (copied: readonly T[], moment: Moment) => Promise<void>,
  ): Promise<ReadonlyMap<T, string>> {
    const { copier, clock } = this.#options
    const obstacles = new Map<T, string>(copier ? [] : busy.map((tree) => [tree, '']))
    const rest = copier ? [...busy] : []
    while (rest.length > 0) {
      const failure = await this.#copying(
        rest,
        (own) => copier!.during(rest, own),
        (moment) => work(rest, moment),
      )
      if (!failure) return obstacles
      const folders = rest.filter(({ isByDefault }) => isByDefault)
      if (folders.length > 0 && folders.length < rest.length) {
        for (const folder of folders) this.#postponed.add(folder)
        this.#isInVain = true
        return obstacles
      }
      // The smaller trees may fit without the largest. After any other failure, a second try could pause the writers in vain.
      for (const tree of rest.splice(failure.code === 'VOLUME_DISK_FULL' ? -1 : 0)) obstacles.set(tree, failure.message)
    }
    await work([], { directories: [], pauseMs: 0, stillMs: clock.nowMs() })
    return obstacles
  }

  /** Runs `copy`, which calls `work`. Returns the error if no copy could be made; otherwise undefined. */
  async #copying(
    trees: readonly T[],
    copy: (work: (moment: Moment) => Promise<void>) => Promise<void>,
    work: (moment: Moment) => Promise<void>,
  ): Promise<{ readonly code: string; readonly message: string } | undefined> {
    let isCopied = false
    try {
      await copy((moment) => {
        isCopied = true
        this.#pauseMs = Math.max(this.#pauseMs, moment.pauseMs)
        return work(moment)
      })
      return undefined
    } catch (error) {
      const code = errorCode(error) ?? ''
      if (isCopied || !(COPY_FAULTS.has(code) || trees.some((tree) => this.#isFaultOfDisk(tree, error)))) throw error
      return { code, message: errorMessage(error) }
    }
  }

  /** The node may be lost at any moment, so the snapshot has its mark from the start. */
  async #storeInPlace(tree: T, { directory, look }: Seen, stillMs: number, partsCopy?: PartsCopy): Promise<void> {
    const { copier, clock, signal } = this.#options
    let snapshot: TreeSnapshot | undefined
    let fault: unknown
    try {
      snapshot = await tree.save({ directory, size: look, stillMs, partsCopy, kind: 'unproven' })
      fault = snapshot.gap
    } catch (error) {
      // The cause may be a file that was deleted meanwhile.
      if (!TREE_FAULTS.has(errorCode(error) ?? '')) throw error
      fault = error
    }
    const isProved = await (partsCopy
      ? isRestAsSeen(directory, partsCopy.parts, signal)
      : isAsSeen(directory, look, clock, signal))
    if (!isProved) {
      const marked = snapshot?.isDraft ? undefined : snapshot
      this.#disturbed.set(tree, { snapshot: marked, sinceMs: look.sinceMs, needsWholeCopy: partsCopy !== undefined })
      this.#isInVain = true
      return
    }
    if (!snapshot || fault) throw fault
    this.#stored.set(tree, await snapshot.unmark())
    await copier?.drop(tree)
  }

  async #storeCopy(tree: T, directory: string, stillMs: number): Promise<void> {
    const size = await measureTree(directory, this.#options.signal)
    this.#stored.set(tree, await tree.save({ directory, size, stillMs, kind: 'copy' }))
  }

  async #storeBusy(tree: T, size: TreeSize, obstacle: string): Promise<void> {
    const directory = await tree.directory()
    const stillMs = this.#options.clock.nowMs()
    const { snapshot } = this.#disturbed.get(tree) ?? {}
    const { snapshotId } = snapshot ?? (await tree.save({ directory, size, stillMs, kind: 'busy' }))
    this.#failed.set(tree, { failure: `${WRITTEN}${obstacle && `, and ${obstacle}`}`, markedId: snapshotId })
  }

  async #alone(tree: T, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      if (!TREE_FAULTS.has(errorCode(error) ?? '') && !this.#isFaultOfDisk(tree, error)) throw error
      this.#failed.set(tree, { failure: errorMessage(error) })
    }
  }

  /** A folder of the host may lie on a failing disk, or vanish. The errors of the repository all have a code of ours. */
  #isFaultOfDisk({ isByDefault }: T, error: unknown): boolean {
    return isByDefault === true && !(error instanceof CodedError) && !this.#options.signal.aborted
  }
}

function defaultsLast(a: Tree, b: Tree): number {
  return Number(a.isByDefault ?? false) - Number(b.isByDefault ?? false)
}

function plain({ snapshotId, timeMs, sizeBytes, addedBytes }: StoredSnapshot): StoredSnapshot {
  return { snapshotId, timeMs, sizeBytes, addedBytes }
}
