// What backups to a repository need from this node's volumes: files of one moment to read, and room and folders to download into.

import { rename, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { AnonymousVolume } from '../../api/messages/backup-commands.ts'
import type { Command } from '../../api/volumes/commands.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type BusyParts, copyParts, prepareCopy } from './busy-parts.ts'
import type { FilledCopy } from './copy-store.ts'
import {
  measureTree,
  type Room,
  reserveBytes,
  restoreReserveBytes,
  restoreRoomBytes,
  syncDisk,
  withDiskReserve,
} from './directories.ts'
import type { HostFolders } from './host-folders.ts'
import type { LocalCopies, Moment, MomentRequest } from './local-copies.ts'
import type { VolumeCatalog } from './volume-catalog.ts'
import type { VolumeContainers } from './volume-containers.ts'
import type { VolumeDisk } from './volume-disk.ts'
import type { VolumeFreezer } from './volume-freezer.ts'
import type { VolumeLocks } from './volume-locks.ts'
import type { WriterPauses } from './writer-pauses.ts'

export interface RepositoryVolumesOptions {
  readonly catalog: Pick<VolumeCatalog, 'absence' | 'anonymous' | 'directoryOf'>
  readonly containers: Pick<VolumeContainers, 'requireUnwritten'>
  readonly freezer: Pick<VolumeFreezer, 'hook'>
  readonly pauses: Pick<WriterPauses, 'whilePaused'>
  readonly disk: Pick<VolumeDisk, 'open' | 'withScratch' | 'withCopies'>
  readonly locks: Pick<VolumeLocks, 'volumes' | 'volumeAndCatalog'>
  readonly clock: Clock
}

export class RepositoryVolumes {
  readonly #options: RepositoryVolumesOptions

  constructor(options: RepositoryVolumesOptions) {
    this.#options = options
  }

  hook(command: Command<'hook'>, signal: AbortSignal): Promise<void> {
    return this.#options.freezer.hook(command, signal)
  }

  /** As `LocalCopies.during`, but copies only these parts of each volume, and keeps nothing. */
  withPartsCopied(
    { volumes, maxPauseMs }: MomentRequest,
    parts: readonly BusyParts[],
    signal: AbortSignal,
    work: (moment: Moment) => Promise<void>,
  ): Promise<void> {
    const { clock } = this.#options
    const names = volumes.map(({ name }) => name)
    return this.#options.disk.withScratch(async (scratch) => {
      const space = await statfs(scratch)
      if (parts.reduce((sum, one) => sum + one.diskBytes, reserveBytes(space)) > space.bavail * space.bsize)
        throw new CodedError('VOLUME_DISK_FULL', `not enough disk space in ${scratch}`)
      const sources = await Promise.all(volumes.map((volume) => this.directoryOf(volume)))
      const copies = parts.map((one, at) => ({ parts: one, directory: join(scratch, String(at)) }))
      for (const copy of copies) await prepareCopy(copy)
      const moment = { directories: copies.map(({ directory }) => directory), pauseMs: 0, stillMs: 0 }
      await withDiskReserve(scratch, clock, signal, async (sparing) => {
        const copy = async (paused: AbortSignal): Promise<void> => {
          moment.stillMs = clock.nowMs()
          for (const [at, one] of copies.entries())
            await copyParts(sources[at]!, one, AbortSignal.any([paused, sparing]))
        }
        const { locks, pauses } = this.#options
        moment.pauseMs = await locks.volumes(names, () => pauses.whilePaused(volumes, maxPauseMs, copy))
      })
      await work(moment)
    })
  }

  async localCopies(): Promise<LocalCopies> {
    return (await this.#options.disk.open()).localCopies
  }

  /** @throws {CodedError} VOLUME_MISSING; CONFLICT if the volume is no plain directory */
  directoryOf(volume: RequiredVolume): Promise<string> {
    return this.#options.catalog.directoryOf(volume)
  }

  /**
   * Makes a complete copy from files that do not come from another node, unless the copy has them already.
   * @param fill writes into an empty directory, and returns the folder in it that has the volume's files
   */
  fillCopy(
    copy: FilledCopy,
    signal: AbortSignal,
    fill: (directory: string, signal: AbortSignal) => Promise<string>,
  ): Promise<void> {
    return this.#options.disk.withCopies(copy.id, async (copies) => {
      if (await copies.has(copy)) return
      await this.#options.disk.withScratch((scratch, disk) => {
        const write = async (sparing: AbortSignal): Promise<void> => copies.adopt(copy, await fill(scratch, sparing))
        return withDiskReserve(disk.scratch, this.#options.clock, signal, write, restoreReserveBytes)
      })
    })
  }

  /**
   * Returns undefined if the node has this copy already, or has room for it. If room is short, deletes the local copies of backups first.
   * If it is still short, returns how much there is: beside the present data, and in place of `replaced`.
   * @param replaced the volume whose data may be deleted to make room
   */
  async scarceRoom(
    copy: FilledCopy,
    sizeBytes: number,
    replaced: RequiredVolume | undefined,
    signal: AbortSignal,
  ): Promise<Room | undefined> {
    const { scratch, localCopies } = await this.#options.disk.open()
    const fits = async (): Promise<boolean> => sizeBytes <= (await restoreRoomBytes(scratch))
    if ((await fits()) || (await this.#options.disk.withCopies(copy.id, (copies) => copies.has(copy)))) return undefined
    await localCopies.trim([])
    if (await fits()) return undefined
    const room = { directory: scratch, besideBytes: await restoreRoomBytes(scratch) }
    if (!replaced || (await this.#options.catalog.absence(replaced))) return room
    const directory = await this.directoryOf(replaced)
    if ((await stat(directory)).dev !== (await stat(scratch)).dev) return room
    return { ...room, inPlaceBytes: await restoreRoomBytes(scratch, (await measureTree(directory, signal)).diskBytes) }
  }

  /** Deletes the volume's folder, if the node has that data. The volume then counts as missing, so no task starts on it. */
  deleteData(volume: RequiredVolume): Promise<void> {
    return this.#options.disk
      .withScratch((scratch) =>
        this.#options.locks.volumeAndCatalog(volume.name, async () => {
          if (await this.#options.catalog.absence(volume)) return
          await this.#options.containers.requireUnwritten([volume.name])
          await rename(await this.directoryOf(volume), join(scratch, 'data'))
        }),
      )
      .then(async () => syncDisk((await this.#options.disk.open()).scratch)) // some file systems free the space only at a sync
  }

  /** See `HostFolders.download`. */
  fillFolder(...given: Parameters<HostFolders['download']>): Promise<string> {
    return this.#options.disk.withCopies(given[0].id, async () =>
      (await this.#options.disk.open()).folders.download(...given),
    )
  }

  anonymous(signal: AbortSignal): Promise<readonly AnonymousVolume[]> {
    return this.#options.catalog.anonymous(signal)
  }

  /** Calls `work` with an empty folder on the volumes' disk, and deletes it afterwards. */
  withFolder<T>(work: (directory: string) => Promise<T>): Promise<T> {
    return this.#options.disk.withScratch(work)
  }

  /** The path of a lasting folder on the volumes' disk. */
  async ownFolder(name: string): Promise<string> {
    return join((await this.#options.disk.open()).scratch, '..', name)
  }
}
