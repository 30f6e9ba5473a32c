// One task's copy of its writable project files. It lies on the disk, so that a write outlives a power cut before anybody has noticed it.
// The copy remembers how its files looked when the task was up, and exchanges later changes with its replica's volume.

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { LIMITS } from '../../api/limits.ts'
import { contentDigest, type KeptFiles } from '../../api/mounts/written-files.ts'
import type { Labels } from '../../api/spec.ts'
import type { PackEntry } from '../../api/stacks/file-pack.ts'
import type { WriteChoice } from '../../api/stacks/write-choices.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError, errorMessage, unlessMissing } from '../../lib/errors.ts'
import { makeFolderDurably, writeFileDurably } from '../../lib/files/durable-file.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { judgedBy, type Reader, validVersion, writtenBy } from './file-versions.ts'
import { type Found, putEntry, type Tree, walkTree } from './live-tree.ts'
import { fileNameOf, readVersions, versionFileNames, writeVersions } from './version-files.ts'

export interface CopyPlan extends KeptFiles, Omit<Tree, 'root'> {
  /** of the volume */
  readonly labels: Labels
  readonly specVersion: number
  readonly mounts: readonly {
    readonly target: string
    readonly choice: WriteChoice | undefined
    readonly entries: readonly PackEntry[]
  }[]
}

/** How a path looked: `stat` tells cheaply that it has not changed, and `look` whether it has. */
type Sight = readonly [stat: string, look: string]

interface Mount {
  readonly target: string
  readonly choice: WriteChoice | undefined
  /** by path: the `contentDigest` in the pack */
  readonly packed: Map<string, string>
  /** by path: the look of the version that this copy has last taken from the volume, or given to it */
  readonly shared: Map<string, string>
  /** by path; empty while the task's changes do not count */
  readonly seen: Map<string, Sight>
}

type State = Omit<CopyPlan, 'mounts'> & {
  readonly format: number
  readonly order: number
  readonly mounts: readonly Mount[]
}

const STATE = 'state.json'
const FORMAT = 1
const MAPS = ['packed', 'shared', 'seen']
const UNKNOWN: Sight = ['', 'unknown']
/** A file's times are coarse, so a second write so soon after the first may leave them as they are. */
const SAME_TIME_MS = 50

export class TaskCopy {
  readonly #folder: string
  readonly state: State

  private constructor(folder: string, state: State) {
    this.#folder = folder
    this.state = state
  }

  /** Replaces whatever the folder has. @param order higher than that of the replica's other copies */
  static async create(folder: string, plan: CopyPlan, order: number): Promise<TaskCopy> {
    await rm(folder, { recursive: true, force: true })
    await makeFolderDurably(folder, 0o700)
    const mounts = plan.mounts.map(({ entries, ...mount }): Mount => {
      const packed = new Map(entries.map((entry) => [entry.path, contentDigest(entry)]))
      return { ...mount, packed, shared: new Map(), seen: new Map() }
    })
    const copy = new TaskCopy(folder, { ...plan, format: FORMAT, order, mounts })
    for (const [at, { entries }] of plan.mounts.entries())
      for (const entry of entries) await putEntry(copy.#treeOf(mounts[at]!), entry.path, entry)
    await copy.#store()
    return copy
  }

  /** undefined if its creation was interrupted, or its state is damaged or has another format. */
  static async open(folder: string): Promise<TaskCopy | undefined> {
    const text = await readFile(join(folder, STATE), 'utf8').catch(unlessMissing)
    if (!text || tryJson(text) === undefined) return undefined
    const state: State = JSON.parse(text, (key, value) => (MAPS.includes(key) ? new Map(value) : value))
    return state.format === FORMAT ? new TaskCopy(folder, state) : undefined
  }

  get sources(): readonly string[] {
    return this.state.mounts.map((mount) => this.#treeOf(mount).root)
  }

  get counts(): boolean {
    return this.state.mounts.some(({ seen }) => seen.size > 0)
  }

  get hasWritten(): boolean {
    return this.state.countsAfterMs !== undefined && this.state.mounts.some(({ shared }) => shared.size > 0)
  }

  /** From now on, changes count. So do those since `upAtMs`, in case this call is late. */
  async beginCounting(upAtMs: number): Promise<void> {
    const all: Map<string, Sight>[] = []
    for (const mount of this.state.mounts) {
      const seen = new Map<string, Sight>()
      for await (const found of this.#walk(mount)) {
        const isLater = !found.stats.isDirectory() && Number(found.stats.ctimeMs) > upAtMs
        const look = isLater || isTooLarge(found) ? undefined : lookOf(await found.read())
        seen.set(found.path, isLater ? UNKNOWN : [statOf(found, upAtMs), look ?? UNKNOWN[1]])
      }
      all.push(seen)
    }
    for (const [at, { seen }] of this.state.mounts.entries())
      for (const [path, sight] of all[at]!) seen.set(path, sight)
    await this.#store()
  }

  async endCounting(): Promise<void> {
    if (!this.counts) return
    for (const { seen } of this.state.mounts) seen.clear()
    await this.#store()
  }

  /** Makes the next `give` store all changed files again, because their volume is gone. */
  forgetShared(): void {
    for (const { shared, seen } of this.state.mounts) for (const path of shared.keys()) seen.set(path, UNKNOWN)
  }

  /**
   * Stores the task's changes in the volume.
   * @param volume creates the volume, and returns its directory
   * @throws {CodedError} after the others, if one could not be stored
   */
  async give(volume: () => Promise<string>, nowMs: number): Promise<void> {
    let place: Promise<{ readonly directory: string; readonly names: Set<string> }> | undefined
    let hasGiven = false
    let failure: unknown
    const give = async (mount: Mount, path: string, entry: PackEntry | undefined): Promise<void> => {
      place ??= volume().then(async (directory) => ({ directory, names: new Set(await versionFileNames(directory)) }))
      const { directory, names } = await place
      const key = { target: mount.target, path }
      const name = fileNameOf(key)
      if (!names.has(name) && names.size >= LIMITS.projectMountFiles)
        throw new CodedError('CONFLICT', `the replica has changed more than ${LIMITS.projectMountFiles} files`)
      const versions = writtenBy(
        this.#readerOf(mount, path),
        (await readVersions(directory, name))?.versions ?? [],
        entry,
      )
      await writeVersions(directory, { ...key, versions })
      names.add(name)
      if (versions.length > 0) mount.shared.set(path, lookOf(entry))
      else mount.shared.delete(path)
      hasGiven = true
    }
    for (const mount of this.counts ? this.state.mounts : []) {
      const failed = (path: string, error: unknown): void => {
        failure ??= new CodedError('CONFLICT', `${join(mount.target, path)}: ${errorMessage(error)}`, { cause: error })
      }
      const gone = new Set(mount.seen.keys())
      try {
        for await (const found of this.#walk(mount)) {
          const { path } = found
          const [stat, look] = mount.seen.get(path) ?? UNKNOWN
          gone.delete(path)
          if (stat === statOf(found, Infinity)) continue
          if (isTooLarge(found)) failed(path, `it has more than ${bytesSize(LIMITS.projectWriteBytes)}`)
          const entry = isTooLarge(found) ? undefined : await found.read()
          if (!entry) continue
          const seeing = (): unknown => mount.seen.set(path, [statOf(found, nowMs), lookOf(entry)])
          if (look === lookOf(entry)) seeing()
          else await give(mount, path, entry).then(seeing, (error: unknown) => failed(path, error))
        }
        for (const path of gone) await give(mount, path, undefined).then(() => mount.seen.delete(path))
      } catch (error) {
        failed('', error)
      }
    }
    if (hasGiven) await this.#store()
    if (failure) throw failure
  }

  /** Brings in the versions of the volume that this copy lacks. Once the task is up, its rollback and choice become final in the volume. */
  async take(directory: string): Promise<void> {
    const lacking: { readonly mount: Mount; readonly path: string; readonly isDeleted: boolean }[] = []
    for (const name of await versionFileNames(directory)) {
      const stored = await readVersions(directory, name)
      const mount = this.state.mounts.find(({ target }) => target === stored?.target)
      if (!stored || !mount) continue
      const { path } = stored
      const versions = judgedBy(this.#readerOf(mount, path), stored.versions)
      if (this.counts && !isDeepStrictEqual(versions, stored.versions))
        await writeVersions(directory, { ...stored, versions })
      const valid = validVersion(versions)
      if (valid && mount.shared.get(path) !== lookOf(valid.entry))
        lacking.push({ mount, path, isDeleted: !valid.entry })
    }
    if (lacking.length === 0) return
    // A folder is emptied before it is deleted, and made before it is filled. The contents are read again, to have one in memory at a time.
    lacking.sort((a, b) => compareText(a.path, b.path))
    for (const { mount, path } of [
      ...lacking.filter((one) => one.isDeleted).reverse(),
      ...lacking.filter((one) => !one.isDeleted),
    ]) {
      const stored = await readVersions(directory, fileNameOf({ target: mount.target, path }))
      const valid = validVersion(judgedBy(this.#readerOf(mount, path), stored?.versions ?? []))
      if (!valid) continue
      await putEntry(this.#treeOf(mount), path, valid.entry).catch((error: unknown) => {
        throw new CodedError('CONFLICT', `${join(mount.target, path)}: ${errorMessage(error)}`, { cause: error })
      })
      mount.shared.set(path, lookOf(valid.entry))
      if (!valid.entry) mount.seen.delete(path)
      else if (this.counts) mount.seen.set(path, ['', lookOf(valid.entry)])
    }
    await this.#store()
  }

  async *#walk(mount: Mount): AsyncIterable<Found> {
    let left = 2 * LIMITS.projectMountFiles
    for await (const found of walkTree(this.#treeOf(mount))) {
      if (left-- === 0) throw new CodedError('CONFLICT', `it has more than ${2 * LIMITS.projectMountFiles} files`)
      yield found
    }
  }

  #readerOf({ packed, choice }: Mount, path: string): Reader {
    const { specVersion, undone } = this.state
    return { specVersion, undone, choice, packed: packed.get(path) ?? '' }
  }

  #treeOf(mount: Mount): Tree {
    const { mounts, rootUid, rootGid } = this.state
    return { root: join(this.#folder, String(mounts.indexOf(mount))), rootUid, rootGid }
  }

  #store(): Promise<void> {
    const text = JSON.stringify(this.state, (_, value) => (value instanceof Map ? [...value] : value))
    return writeFileDurably(join(this.#folder, STATE), text, 0o600)
  }
}

/** Without the size: after a power cut, a file that nobody has synced may be empty, and that is no change by the task. */
function statOf({ stats }: Found, nowMs: number): string {
  return Math.abs(nowMs - Number(stats.ctimeMs)) < SAME_TIME_MS ? '' : `${stats.ino} ${stats.ctimeNs}`
}

function lookOf(entry: PackEntry | undefined): string {
  return entry ? `${contentDigest(entry)} ${entry.kind === 'link' ? 0 : entry.mode} ${entry.uid} ${entry.gid}` : ''
}

function isTooLarge({ stats }: Found): boolean {
  return stats.size > LIMITS.projectWriteBytes
}
