// Copies a project's folder into a volume of this node, or back. The copy is made beside its target and takes its place by a rename, so
// the target never has a part of the data. The source is only read.

import { existsSync } from 'node:fs'
import { mkdir, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { VOLUME_FOLDER } from '../../api/messages/backup-commands.ts'
import { isMovableFolder } from '../../api/mounts/movable-folder.ts'
import type { CarryCommand, CheckedSides } from '../../api/volumes/carry.ts'
import { unpacked } from '../../api/volumes/lineage.ts'
import { downloadId } from '../../api/volumes/restore.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { folderIdOf } from '../../lib/files/folder-id.ts'
import { runProgram } from '../../lib/process/program.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { tryWithin } from '../../lib/time/time-limit.ts'
import type { EngineClient } from '../docker/engine-client.ts'
import { hasChangedSince, isEmpty, measureTree, syncDisk, withDiskReserve } from './directories.ts'
import { findSources } from './find-sources.ts'
import { MEASURE_WITHIN_MS, requireRoom } from './folder-checks.ts'
import { mountWithin, resolveFolder } from './host-folders.ts'
import { hasOwnFiles } from './mount-point.ts'
import type { VolumeCatalog } from './volume-catalog.ts'
import type { VolumeContainers } from './volume-containers.ts'
import type { VolumeDisk } from './volume-disk.ts'
import type { VolumeLocks } from './volume-locks.ts'

export interface FolderCarrierOptions {
  readonly engine: EngineClient
  readonly catalog: Pick<VolumeCatalog, 'absence' | 'directoryOf' | 'hasData' | 'install' | 'update'>
  readonly containers: Pick<VolumeContainers, 'requireOnlyTasks' | 'requireUnwritten'>
  readonly disk: Pick<VolumeDisk, 'open' | 'withScratch'>
  readonly locks: Pick<VolumeLocks, 'volumes' | 'catalog'>
  readonly onRemoval?: () => void
  readonly clock: Clock
  readonly random: Random
}

type Command<K extends CarryCommand['kind']> = Extract<CarryCommand, { kind: K }>

export class FolderCarrier {
  readonly #options: FolderCarrierOptions
  readonly #downloads = new Set<string>()

  constructor(options: FolderCarrierOptions) {
    this.#options = options
  }

  apply(command: CarryCommand, signal: AbortSignal): Promise<unknown> {
    if (command.kind === 'find-sources') return findSources(this.#options.engine, command.volumes)
    if (command.kind === 'check-carry') return this.#check(command)
    return this.#options.locks.volumes<unknown>([command.volume.name], () =>
      command.isToVolume ? this.#toVolume(command, signal) : this.#toFolder(command, signal),
    )
  }

  /** The leader has every download deleted that it does not know, which clears up after a crash. So it must not hear of this one yet. */
  isWriting(id: string): boolean {
    return this.#downloads.has(id)
  }

  async #check(command: Command<'check-carry'>): Promise<CheckedSides> {
    const { folder, isFile, volume, isToVolume, seenMs, copies } = command
    const { catalog, containers, clock } = this.#options
    const engineRoot = await this.#engineRoot()
    const path = await resolveFolder(folder, engineRoot)
    const hasFolder = existsSync(path)
    const hasFiles = hasFolder && (isFile || !(await isEmpty(path)))
    const mount = await mountWithin(path)
    const fixed = mount ? `${mount} is a mount point` : isMovableFolder(path) ? '' : `${path} belongs to the system`
    if (fixed && copies && !isToVolume && (mount !== path || (await hasOwnFiles(path))))
      throw new CodedError(
        'CONFLICT',
        `${fixed}, so the folder cannot be replaced${mount === path ? ': move its files away first' : ''}`,
      )
    const hasVolume = !(await catalog.absence(volume))
    const source = isToVolume ? path : hasVolume ? await catalog.directoryOf(volume) : ''
    const size = existsSync(source)
      ? await tryWithin(clock, MEASURE_WITHIN_MS, (signal) => measureTree(source, signal))
      : undefined
    // A download for a mount point lies inside it.
    const target = isToVolume ? volume.name : mount ? join(path, VOLUME_FOLDER) : path
    if (copies) await requireRoom({ [target]: size?.diskBytes ?? 0 }, engineRoot)
    const busy = await Promise.all([
      containers.requireOnlyTasks(folder),
      containers.requireUnwritten([volume.name], 'except by tasks'),
    ]).then(
      () => '',
      (error: unknown) => (errorCode(error) === 'CONFLICT' ? errorMessage(error) : Promise.reject(error)),
    )
    return {
      realPath: path,
      hasFolder,
      hasVolume,
      sizeBytes: isToVolume && !hasFolder ? 0 : (size?.sizeBytes ?? -1),
      replaces: isToVolume ? hasFolder && (await catalog.hasData(volume.name)) : hasFiles && !mount,
      hasChanged: !isToVolume && hasFiles && !mount && (await hasChanged(path, isFile, seenMs)),
      fixed,
      busy,
    }
  }

  async #toVolume(command: Command<'carry'>, signal: AbortSignal): Promise<void> {
    const { folder, isFile, volume, labels, keepAs } = command
    const { catalog, disk, locks, clock, random } = this.#options
    const path = await resolveFolder(folder, await this.#engineRoot())
    // A cluster that was restored from a backup may not know that the folder has been carried already.
    if (!existsSync(path) && (await catalog.hasData(volume.name))) return
    await disk.withScratch(async (scratch) => {
      const files = join(scratch, 'data')
      const copy = isFile ? join(files, basename(folder)) : files
      if (isFile || !existsSync(path)) await mkdir(files, { mode: 0o755 })
      if (existsSync(path))
        await withDiskReserve(scratch, clock, signal, (sparing) => this.#copy(command, path, copy, sparing))
      else if (isFile) await writeFile(copy, '')
      await syncDisk(files)
      await locks.catalog(async () => {
        signal.throwIfAborted()
        const former = await catalog.update(volume.name, (own) => own)
        const branch = random.id()
        const lineage = unpacked(volume.name, {
          ...{ branch, stamp: volume.stamp || branch, replaces: former ? [former] : [] },
          ...{ history: '', stillAt: formatTime(clock.wallMs()) },
        })
        await catalog.install(volume.name, lineage, files, labels, keepAs)
      })
    })
  }

  async #toFolder(command: Command<'carry'>, signal: AbortSignal): Promise<string> {
    const { folder, isFile, volume, keepAs } = command
    const { catalog, disk, random, onRemoval } = this.#options
    const source = join(await catalog.directoryOf(volume), isFile ? basename(folder) : '')
    const { folders } = await disk.open()
    const id = downloadId(folder, { id: random.id() })
    this.#downloads.add(id)
    try {
      // The check has measured the room, and the download ends before the disk is full.
      await folders.download({ id, folder, requireRoom: async () => {} }, signal, (directory, sparing) =>
        this.#copy(command, source, join(directory, VOLUME_FOLDER), sparing),
      )
      signal.throwIfAborted()
      await folders.install(id, keepAs)
      onRemoval?.()
      return folderIdOf(folder)
    } finally {
      await folders.drop(id).finally(() => this.#downloads.delete(id))
    }
  }

  /** A program of the host may write too, which only the times of the files show. */
  async #copy(
    { folder, isFile, volume }: Command<'carry'>,
    from: string,
    to: string,
    signal: AbortSignal,
  ): Promise<void> {
    const { containers, clock } = this.#options
    await containers.requireUnwritten([folder, volume.name])
    const startMs = clock.wallMs()
    await runProgram('cp', ['-a', '--reflink=auto', '--', from, to], { signal, isLong: true })
    await containers.requireUnwritten([folder, volume.name])
    if (await hasChanged(from, isFile, startMs))
      throw new CodedError('CONFLICT', `${from} has changed while it was copied: stop the programs that write to it`)
  }

  async #engineRoot(): Promise<string> {
    return dirname((await this.#options.disk.open()).volumes)
  }
}

async function hasChanged(path: string, isFile: boolean, sinceMs: number): Promise<boolean> {
  return isFile ? (await stat(path)).ctimeMs > sinceMs + 1 : await hasChangedSince(path, sinceMs + 1)
}
