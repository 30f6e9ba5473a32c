// The copies of project files that this node's tasks may change (task-copy.ts). All copies of a replica are looked at together, the oldest
// first. So a task starts with its predecessor's last write, and gets those that a predecessor makes beside it.

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import type { WrittenFile } from '../../api/mounts/written-files.ts'
import type { Labels } from '../../api/spec.ts'
import { KeyedMutex } from '../../lib/async/keyed-mutex.ts'
import { errorMessage } from '../../lib/errors.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { agreedDigests, hasOwnContent, validVersion } from './file-versions.ts'
import { type CopyPlan, TaskCopy } from './task-copy.ts'
import { readVersions, versionFileNames } from './version-files.ts'

export interface CopyPlaces {
  /** the folder for the copies, which the engine sees at the same path; undefined if swarmd cannot reach the engine's disk */
  root(): Promise<string | undefined>
  /** the directory of a volume; undefined if there is no such volume */
  find(name: string): Promise<string | undefined>
  /** Creates the volume if it is missing, and returns its directory. */
  create(name: string, labels: Labels): Promise<string>
}

export interface Writes {
  /** whether the replica's volume has files of the task */
  readonly hasWritten: boolean
  /** a change that is not kept, and why */
  readonly problem: string | undefined
}

export class TaskCopies {
  readonly #places: CopyPlaces
  readonly #clock: Clock
  /** by volume */
  readonly #mutex = new KeyedMutex()
  /** by volume, so that a look without news asks the engine nothing */
  readonly #directories = new Map<string, string>()
  readonly #problems = new WeakMap<TaskCopy, string>()
  #opened: Promise<{ readonly root: string | undefined; readonly copies: Map<string, TaskCopy> }> | undefined

  constructor(places: CopyPlaces, clock: Clock) {
    this.#places = places
    this.#clock = clock
  }

  /** Makes the task's copy anew. @returns the path of each mount; undefined if this node can keep nothing */
  async place(taskId: string, plan: CopyPlan): Promise<readonly string[] | undefined> {
    const { root, copies } = await this.#open()
    if (root === undefined) return undefined
    return this.#mutex.run(plan.volume, async () => {
      const others = await this.#exchange(plan.volume)
      const copy = await TaskCopy.create(join(root, taskId), plan, (others.at(-1)?.state.order ?? 0) + 1)
      copies.set(taskId, copy)
      await this.#take(copy)
      return copy.sources
    })
  }

  /** Call this before each start of the task's container. Its changes count again from the next `look` with a time. */
  async refresh(taskId: string): Promise<void> {
    await this.#with(taskId, async (copy) => {
      await this.#exchange(copy.state.volume)
      await copy.endCounting()
      await this.#take(copy)
    })
  }

  /**
   * Keeps what the task has changed; undefined if it has no copy.
   * @param servesAtMs the wall time since which its container serves; undefined while it does not
   * @param isLast whether its container has ended for good
   */
  look(taskId: string, servesAtMs: number | undefined, isLast: boolean): Promise<Writes | undefined> {
    return this.#with(taskId, async (copy) => {
      const upAtMs = (servesAtMs ?? Infinity) + (copy.state.countsAfterMs ?? Infinity)
      const begins = upAtMs <= this.#clock.wallMs() && !copy.counts
      if (begins) await copy.beginCounting(upAtMs)
      // A prune takes the volume while no container has it mounted, as during the task that has created it.
      const known = this.#directories.get(copy.state.volume)
      if (copy.counts && known !== undefined && !existsSync(known)) copy.forgetShared()
      await this.#exchange(copy.state.volume, begins)
      const problem = this.#problems.get(copy)
      // After a problem, the replica's next task tries again.
      if (isLast && problem === undefined) await copy.endCounting()
      return { hasWritten: copy.hasWritten, problem }
    })
  }

  /** Keeps what all tasks have changed so far, for a backup that must not lack the last second. */
  async flush(): Promise<void> {
    const counting = [...(await this.#open()).copies.values()].filter(({ counts }) => counts)
    for (const volume of new Set(counting.map(({ state }) => state.volume)))
      await this.#mutex.run(volume, () => this.#exchange(volume))
  }

  async list(volumes: readonly string[]): Promise<readonly WrittenFile[]> {
    const files: WrittenFile[] = []
    for (const Volume of volumes)
      await this.#mutex.run(Volume, async () => {
        await this.#exchange(Volume)
        const directory = await this.#places.find(Volume)
        for (const name of directory ? await versionFileNames(directory) : []) {
          const file = files.length < LIMITS.listedWrittenFiles && (await readVersions(directory!, name))
          const valid = file && validVersion(file.versions)
          if (valid && hasOwnContent(valid))
            files.push({ Volume, Target: file.target, Path: file.path, Agreed: agreedDigests(valid) })
        }
      })
    return files
  }

  async remove(taskId: string): Promise<void> {
    const { root, copies } = await this.#open()
    await this.#with(taskId, async ({ state, counts }) => {
      if (counts) await this.#exchange(state.volume)
      copies.delete(taskId)
      if (![...copies.values()].some((other) => other.state.volume === state.volume))
        this.#directories.delete(state.volume)
    })
    if (root !== undefined) await rm(join(root, taskId), { recursive: true, force: true })
  }

  async sweep(exists: (taskId: string) => boolean): Promise<void> {
    const { root } = await this.#open()
    for (const taskId of root === undefined ? [] : await namesIn(root)) if (!exists(taskId)) await this.remove(taskId)
  }

  /** Stores the changes of the replica's copies, and hands those of older ones to the newest. @returns the copies, the oldest first */
  async #exchange(volume: string, mustTake = false): Promise<readonly TaskCopy[]> {
    const copies = [...(await this.#open()).copies.values()]
      .filter(({ state }) => state.volume === volume && state.countsAfterMs !== undefined)
      .sort((a, b) => a.state.order - b.state.order)
    const newest = copies.at(-1)
    let hasNews = mustTake
    for (const copy of copies) {
      this.#problems.delete(copy)
      const create = async (): Promise<string> => {
        hasNews ||= copy !== newest
        const directory = await this.#places.create(volume, copy.state.labels)
        this.#directories.set(volume, directory)
        return directory
      }
      await copy
        .give(create, this.#clock.wallMs())
        .catch((error: unknown) => this.#problems.set(copy, errorMessage(error)))
    }
    if (newest && hasNews)
      await this.#take(newest).catch((error: unknown) => this.#problems.set(newest, errorMessage(error)))
    return copies
  }

  async #take(copy: TaskCopy): Promise<void> {
    const directory = await this.#places.find(copy.state.volume)
    if (directory !== undefined) await copy.take(directory)
  }

  async #with<T>(taskId: string, work: (copy: TaskCopy) => Promise<T>): Promise<T | undefined> {
    const { copies } = await this.#open()
    const volume = copies.get(taskId)?.state.volume
    if (volume === undefined) return undefined
    return this.#mutex.run(volume, async () => {
      const copy = copies.get(taskId)
      return copy && work(copy)
    })
  }

  #open(): Promise<{ readonly root: string | undefined; readonly copies: Map<string, TaskCopy> }> {
    this.#opened ??= this.#places.root().then(async (root) => {
      const copies = new Map<string, TaskCopy>()
      for (const taskId of root === undefined ? [] : await namesIn(root)) {
        const copy = await TaskCopy.open(join(root!, taskId))
        if (copy) copies.set(taskId, copy)
      }
      return { root, copies }
    })
    this.#opened.catch(() => {
      this.#opened = undefined
    })
    return this.#opened
  }
}
