// Remembers on which file system each folder has had data. A folder that is empty on another file system has not lost its data: its disk
// is missing. One that is empty on the same file system was emptied, and is forgotten.

import type { DiskWaits } from '../../api/messages/dispatcher.ts'
import { bindSources, EMPTY_FOLDER, isWithin, MAX_BIND_SOURCES } from '../../api/mounts/bind-sources.ts'
import { dataFolders } from '../../api/mounts/data-folders.ts'
import type { Task } from '../../api/objects.ts'
import type { NodeDescription } from '../../api/spec.ts'
import type { FolderWriter } from '../../api/volumes/commands.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { unlessAborted } from '../../lib/async/scope.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DiskAccess, FileSystem, FolderLook } from './disk-access.ts'
import { type DiskRecord, decodeDisks, encodeDisks } from './disk-file.ts'

export interface FolderDisksOptions {
  readonly access: DiskAccess
  /** Called when a disk has gone or returned, or a wait for it has ended otherwise. */
  readonly onChange: () => void
  readonly clock: Clock
  readonly log: Log
}

/** A folder that has had data, which the node does not see now. */
export interface AbsentFolder {
  readonly path: string
  readonly fileSystem: FileSystem
  /** false if the folder's file system has not answered since this worker began */
  readonly isMissing: boolean
}

type Sources = Pick<
  NodeDescription,
  'BindSources' | 'BindContents' | 'LargeFolders' | 'MissingDisks' | 'BareMountPoints'
>

const DESCRIBE_WITHIN_MS = 1_000
/** A file system that hangs, or a full disk, holds a start or a command up only this long. */
const LOOK_WITHIN_MS = 5_000
/** for each folder */
const MAX_WRITERS = 32

export class FolderDisks {
  readonly #options: FolderDisksOptions
  #folders = new Map<string, DiskRecord>()
  #waits: DiskWaits | undefined
  /** whether the last look has found the data, for each of `#folders` that has had a look */
  readonly #isPresent = new Map<string, boolean>()
  /** the file system that the last look has found in place of a missing one */
  readonly #foundInstead = new Map<string, FileSystem>()
  readonly #looks = new Map<string, Promise<void>>()
  readonly #writes = new Mutex()
  #hasUnsaved = false

  constructor(options: FolderDisksOptions) {
    this.#options = options
  }

  /** @throws {CodedError} WORKER_STORAGE_UNKNOWN_FORMAT */
  async open(): Promise<void> {
    const { access, log } = this.#options
    const text = await access.read().catch(errorMessage)
    const stored = text === undefined ? undefined : decodeDisks(text)
    if (text !== undefined && !stored) log.warn({}, "could not read the record of the folders' disks, began a new one")
    this.#folders = new Map(stored?.folders)
    this.#waits = stored?.waits
  }

  /** Resolves when no write is under way. */
  close(): Promise<void> {
    return this.#save()
  }

  setWaits(waits: DiskWaits | undefined): void {
    if (JSON.stringify(waits) === JSON.stringify(this.#waits)) return
    this.#waits = waits
    this.#hasUnsaved = true
    void this.#save()
    this.#options.onChange()
  }

  /** Whether the task waits for a missing disk. */
  guards({ serviceId, standsFor }: Task): boolean {
    const isExcepted = (id: string): boolean => id === serviceId || id === standsFor?.serviceId
    return this.#waits !== undefined && !this.#waits.exceptServices.some(isExcepted)
  }

  /** The folders to look at for the task: those with its data, and the recorded ones that it would read. */
  foldersOf(task: Task): readonly string[] {
    const written = dataFolders(task).map(({ path }) => path)
    return [...new Set([...written, ...this.#recordsAround(bindSources(task).map(({ path }) => path))])]
  }

  hasRecord(path: string): boolean {
    return this.#folders.has(path)
  }

  /** Looks at the folders, and stores what has changed. Never rejects. */
  async look(paths: readonly string[], limitMs = LOOK_WITHIN_MS): Promise<void> {
    const looks = Promise.all([...new Set(paths)].map((path) => this.#looks.get(path) ?? this.#begin(path)))
    await withinTime(this.#options.clock, limitMs, undefined, (limited) => unlessAborted(looks, limited))
  }

  /** The outermost absent folder that is or contains one of the paths, as of the last looks. */
  absentAround(paths: readonly string[]): AbsentFolder | undefined {
    const absent = this.#waits ? this.#recordsAround(paths).filter((path) => !this.#isPresent.get(path)) : []
    const [path] = absent.sort()
    if (path === undefined) return undefined
    return { path, fileSystem: this.#folders.get(path)!, isMissing: this.#isPresent.has(path) }
  }

  /** `absentAround`, after a new look. */
  async findAbsent(paths: readonly string[]): Promise<AbsentFolder | undefined> {
    await this.look(this.#recordsAround(paths))
    return this.absentAround(paths)
  }

  /** Call this when the task is about to write. What it writes without a disk must not end the wait of other tasks. */
  beginWriting(task: Task): void {
    for (const { path } of dataFolders(task)) this.#noteWriter(path, task)
    for (const path of this.#waits ? this.#recordsAround(dataFolders(task).map((one) => one.path)) : []) {
      const standInId = this.#foundInstead.get(path)?.id
      if (standInId === undefined) continue
      this.#folders.set(path, { ...this.#folders.get(path)!, standInId })
      this.#hasUnsaved = true
      void this.#save()
    }
  }

  /** After a restore, the leader learns from these where a replica has last run. */
  writers(): readonly FolderWriter[] {
    return [...this.#folders].flatMap(([path, { writers = [] }]) => writers.map((one) => ({ ...one, path })))
  }

  /** Gives up the data of the folder, and of those in it. */
  async forget(folder: string): Promise<void> {
    for (const path of this.#folders.keys()) if (isWithin(path, folder)) this.#drop(path)
    this.#options.onChange()
    await this.#save()
  }

  /**
   * Corrects the node's report on its bind sources: a folder whose disk is missing still has contents, so that its claims stay. This also
   * records the folders of tasks that were running before there was any record.
   */
  async describe(found: Sources, tasks: readonly Task[]): Promise<Sources> {
    const paths = Object.keys(found.BindSources ?? {})
    const own = tasks.flatMap((task) => this.foldersOf(task))
    await this.look([...own, ...this.#recordsAround(paths)], DESCRIBE_WITHIN_MS)
    if (!this.#waits) return found
    const BindSources = { ...found.BindSources }
    const BindContents = { ...found.BindContents }
    const LargeFolders = { ...found.LargeFolders }
    const hidden = paths.flatMap((path) => {
      // The disk may have returned between the two looks.
      const seemedEmpty = BindSources[path] === 'missing' || BindContents[path] === EMPTY_FOLDER
      const fileSystem = this.absentAround([path])?.fileSystem ?? (seemedEmpty ? this.#folders.get(path) : undefined)
      return fileSystem ? { path, fileSystem } : []
    })
    if (hidden.length === 0) return found
    for (const { path, fileSystem } of hidden) {
      BindSources[path] = fileSystem.kind === 'network' ? 'network' : 'local'
      BindContents[path] = ''
      delete LargeFolders[path]
    }
    const MissingDisks = this.#recordsAround(paths).filter((path) => this.#isPresent.get(path) === false)
    const BareMountPoints = [...new Set(MissingDisks.flatMap((path) => this.#barePointOf(path) ?? []))]
    return {
      ...found,
      BindSources,
      BindContents,
      LargeFolders,
      ...(MissingDisks.length > 0 && { MissingDisks }),
      ...(BareMountPoints.length > 0 && { BareMountPoints }),
    }
  }

  #noteWriter(
    path: string,
    { serviceName: service, slot, createdIndex: index = 0, standsFor, jobIteration }: Task,
  ): void {
    const record = this.#folders.get(path)
    if (!record || slot === 0 || standsFor || jobIteration !== undefined) return
    const others = record.writers?.filter((one) => one.service !== service || one.slot !== slot) ?? []
    this.#folders.set(path, { ...record, writers: [...others, { service, slot, index }].slice(-MAX_WRITERS) })
    this.#hasUnsaved = true
    void this.#save()
  }

  /** Where the folder's missing disk belongs; undefined if another one is mounted there, or if the look has failed. */
  #barePointOf(path: string): string | undefined {
    const [record, instead] = [this.#folders.get(path), this.#foundInstead.get(path)]
    return record && instead && isBare(record, instead) ? record.point : undefined
  }

  #recordsAround(paths: readonly string[]): readonly string[] {
    return [...this.#folders.keys()].filter((folder) => paths.some((path) => isWithin(path, folder)))
  }

  #begin(path: string): Promise<void> {
    const look = this.#options.access.lookAt(path, this.#folders.has(path)).then((found) => {
      this.#looks.delete(path)
      this.#take(path, found)
      return this.#save()
    })
    this.#looks.set(path, look)
    return look
  }

  #take(path: string, found: FolderLook): void {
    const { log, onChange } = this.#options
    const before = this.#folders.get(path)
    const wasPresent = this.#isPresent.get(path)
    this.#foundInstead.delete(path)
    if (found === 'failing' || isElsewhere(found, before)) {
      if (before && found !== 'failing') this.#foundInstead.set(path, found.fileSystem)
      if (!before || wasPresent === false) return
      this.#isPresent.set(path, false)
      log.warn({ path, fileSystem: before.name }, 'the disk of a folder is missing')
      onChange()
      return
    }
    if (found.hasData && found.fileSystem.kind !== 'volatile') this.#put(path, found.fileSystem)
    else this.#drop(path)
    if (wasPresent !== false) return
    log.info({ path, fileSystem: found.fileSystem.name }, 'the disk of a folder is back')
    onChange()
  }

  #put(path: string, fileSystem: FileSystem): void {
    const before = this.#folders.get(path)
    this.#hasUnsaved ||=
      before?.id !== fileSystem.id || before.name !== fileSystem.name || before.point !== fileSystem.point
    // Each look moves the record to the end, so the limit drops the folder that has been out of use for longest.
    this.#folders.delete(path)
    const sinceMs = (before?.id === fileSystem.id && before.sinceMs) || this.#options.clock.wallMs()
    this.#folders.set(path, { ...before, ...fileSystem, sinceMs })
    this.#isPresent.set(path, true)
    if (this.#folders.size <= MAX_BIND_SOURCES) return
    const paths = [...this.#folders.keys()]
    this.#drop(paths.find((one) => this.#isPresent.get(one) !== false) ?? path)
  }

  #drop(path: string): void {
    if (this.#folders.delete(path)) this.#hasUnsaved = true
    this.#isPresent.delete(path)
    this.#foundInstead.delete(path)
  }

  /** After a failure, the next look writes again. */
  #save(): Promise<void> {
    const { access, log } = this.#options
    return this.#writes.run(async () => {
      if (!this.#hasUnsaved) return
      this.#hasUnsaved = false
      await access.write(encodeDisks({ folders: this.#folders, waits: this.#waits })).catch((error: unknown) => {
        this.#hasUnsaved = true
        log.debug({ err: errorMessage(error) }, "could not store the record of the folders' disks")
      })
    })
  }
}

/** Whether the folder's data, if it has any, is not where the node has looked. */
function isElsewhere(found: Exclude<FolderLook, 'failing'>, record: DiskRecord | undefined): boolean {
  const { hasData, fileSystem, fileChangedMs = Infinity } = found
  if (fileSystem.id === record?.id) return false
  if (!hasData || fileSystem.id === record?.standInId) return true
  // A copy is younger than its original. So these are files that the disk has hidden, such as the folder from before the disk was added.
  return record !== undefined && isBare(record, fileSystem) && fileChangedMs < (record.sinceMs ?? 0)
}

/** Whether nothing is mounted where the disk belongs. */
function isBare({ point }: FileSystem, instead: FileSystem): boolean {
  return point !== undefined && point !== '/' && instead.point !== undefined && !isWithin(instead.point, point)
}
