// Finds the folder or file behind a bind mount, and replaces it by a snapshot or by that of another node. The download lies beside the
// folder, so the switch is two renames on one file system, and the former contents stay.

import { existsSync } from 'node:fs'
import { chmod, chown, lstat, mkdir, readFile, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { VOLUME_FOLDER } from '../../api/messages/backup-commands.ts'
import { isSystemPath, isWithin, overlaps } from '../../api/mounts/bind-sources.ts'
import { isStorableFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import type { Command, FoundCopies } from '../../api/volumes/commands.ts'
import type { Ownership } from '../../api/volumes/folder-moves.ts'
import { isDownloadId } from '../../api/volumes/restore.ts'
import { CodedError } from '../../lib/errors.ts'
import { syncFolder, writeFileDurably } from '../../lib/files/durable-file.ts'
import { parseMounts } from '../../lib/files/mount-table.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { resolved } from '../../lib/files/resolved.ts'
import type { Clock } from '../../lib/time/clock.ts'
import {
  type Room,
  removeTree,
  restoreReserveBytes,
  restoreRoomBytes,
  syncDisk,
  textIn,
  withDiskReserve,
} from './directories.ts'
import { DOWNLOAD_PREFIX, fillMountPoint, hasOwnFiles } from './mount-point.ts'

export interface FolderDownload {
  readonly id: string
  readonly folder: string
  /** @throws if the snapshot does not fit */
  readonly requireRoom: (room: Room) => Promise<unknown>
}

/** marks a complete download, also after its files have become the folder */
const COMPLETE = 'complete'
/** A download within a mount point is noted as that of this entry, beside which it lies. */
const WITHIN = `${DOWNLOAD_PREFIX}within`
/** marks the download of a single file */
const IS_FILE = 'is-file'
/** A single file travels as a folder with this one entry. */
export const SINGLE_FILE = 'file'

/** @throws {CodedError} VOLUME_MISSING; CONFLICT if it is neither a folder nor a file, or one of the system or the engine */
export async function existingFolder(name: string, engineRoot: string): Promise<string> {
  const path = await resolveFolder(name, engineRoot)
  if (existsSync(path)) return path
  throw new CodedError('VOLUME_MISSING', `the folder ${name} does not exist on this node`)
}

/** Returns a test whether one of a container's bind sources has files in common with the folders. A mount of the whole host does not count. */
export async function folderTest(names: readonly string[]): Promise<(sources: readonly string[]) => Promise<boolean>> {
  const folders = await Promise.all(names.map((name) => resolved(pathOfFolder(name))))
  return async (sources) => {
    const own = folders.length > 0 ? sources.filter((source) => !isSystemPath(source)).map(pathOfFolder) : []
    // An ended container may have a source on a file system that is gone.
    const paths = await Promise.all(own.map((source) => resolved(source).catch(() => source)))
    return paths.some((path) => folders.some((folder) => overlaps(path, folder)))
  }
}

export class HostFolders {
  /** has a file for each download, with the path of its folder; so a download is found again wherever it lies */
  readonly #index: string
  readonly #engineRoot: string
  readonly #clock: Clock

  constructor(index: string, engineRoot: string, clock: Clock) {
    this.#index = index
    this.#engineRoot = engineRoot
    this.#clock = clock
  }

  /** The downloads, complete or not, so that the leader drops those that no restore needs. */
  async downloads(): Promise<readonly FoundCopies[]> {
    return (await namesIn(this.#index)).filter(isDownloadId).map((id) => ({ id, generations: [], details: [] }))
  }

  /**
   * Returns the folder's path with symbolic links resolved. Does nothing if the download is complete, and leaves nothing behind if it
   * fails.
   * @param fill writes VOLUME_FOLDER into an empty directory
   * @throws {CodedError} VOLUME_DISK_FULL, CONFLICT
   */
  async download(
    { id, folder, requireRoom }: FolderDownload,
    signal: AbortSignal,
    fill: (directory: string, signal: AbortSignal) => Promise<unknown>,
  ): Promise<string> {
    const mountPoint = await this.#mountPointToFill(id, folder)
    const path = mountPoint ?? (await this.#replaceable(id, folder))
    const place = mountPoint ? join(path, WITHIN) : path
    const directory = besideFolder(place, id)
    if (existsSync(join(directory, COMPLETE))) return path
    await this.drop(id)
    await this.#note(id, place)
    try {
      await mkdir(dirname(place), { recursive: true })
      await requireRoom({ directory: dirname(place), besideBytes: await restoreRoomBytes(dirname(place)) })
      await mkdir(directory, { mode: 0o700 })
      await withDiskReserve(
        directory,
        this.#clock,
        signal,
        async (sparing) => void (await fill(directory, sparing)),
        restoreReserveBytes,
      )
      await syncDisk(directory)
      await writeFileDurably(join(directory, COMPLETE), '', 0o600)
      return path
    } catch (error) {
      await this.drop(id)
      throw error
    }
  }

  /** Returns the directory in whose VOLUME_FOLDER the files of a move arrive. They count as complete only after `seal`. */
  async receiving({ volume: { id, name }, folder }: Command<'receive'>): Promise<string> {
    const path = await this.#replaceable(id, name)
    const directory = besideFolder(path, id)
    if ((await this.#folderOf(id)) !== path) {
      await this.drop(id)
      await this.#note(id, path)
    }
    await makeParents(path, folder?.parents ?? [])
    await rm(join(directory, COMPLETE), { force: true })
    await mkdir(join(directory, VOLUME_FOLDER), { recursive: true, mode: 0o700 })
    if (folder?.isFile) await writeFileDurably(join(directory, IS_FILE), '', 0o600)
    else await rm(join(directory, IS_FILE), { force: true })
    return directory
  }

  /** Whether the id is that of a folder's download, complete or not. */
  async has(id: string): Promise<boolean> {
    return (await this.#folderOf(id)) !== ''
  }

  /** @throws {CodedError} COPY_DROPPED */
  async seal(id: string): Promise<void> {
    const path = await this.#folderOf(id)
    const directory = besideFolder(path, id)
    const files = path ? await orIfAbsent(lstat(filesIn(directory)), undefined) : undefined
    if (!files || files.isSymbolicLink())
      throw new CodedError('COPY_DROPPED', 'the unfinished copy was deleted meanwhile')
    await writeFileDurably(join(directory, COMPLETE), '', 0o600)
  }

  /** Whether the download has become the folder. */
  async isInstalled(id: string): Promise<boolean> {
    const path = await this.#folderOf(id)
    const directory = besideFolder(path, id)
    return path !== '' && existsSync(join(directory, COMPLETE)) && !existsSync(filesIn(directory))
  }

  /**
   * Renames a folder whose data is valid elsewhere. If `keepAs` exists, an earlier call has done so, and the folder is a new one.
   * @param keepAs as for `install`
   */
  async setAside(name: string, keepAs: string): Promise<void> {
    const path = await resolveFolder(name, this.#engineRoot)
    const kept = join(dirname(path), basename(keepAs))
    if (existsSync(path) && !existsSync(kept)) await rename(path, kept)
    if (existsSync(kept)) await syncFolder(dirname(kept))
  }

  /**
   * Makes the download the folder. It can be repeated after a crash at any point.
   * @param keepAs the path for the former contents; they stay beside the target of a symbolic link
   * @throws {CodedError} COPY_MISSING
   */
  async install(id: string, keepAs: string): Promise<void> {
    const path = await this.#folderOf(id)
    const directory = besideFolder(path, id)
    if (!path || !existsSync(join(directory, COMPLETE)))
      throw new CodedError('COPY_MISSING', 'the download is no longer on the disk')
    const files = filesIn(directory)
    if (existsSync(files) && basename(path) === WITHIN)
      await fillMountPoint(dirname(path), directory, files, join(dirname(dirname(path)), basename(keepAs)))
    else if (existsSync(files)) {
      const kept = join(dirname(path), basename(keepAs))
      for (let number = 1; existsSync(path); number++) {
        const free = number === 1 ? kept : `${kept}-${number}`
        if (!existsSync(free)) await rename(path, free)
      }
      await rename(files, path)
    }
    await syncDisk(directory)
  }

  async drop(id: string): Promise<void> {
    const path = await this.#folderOf(id)
    if (!path) return
    // A half-deleted download must not count as complete.
    await rm(join(besideFolder(path, id), COMPLETE), { force: true })
    await removeTree(besideFolder(path, id))
    await rm(join(this.#index, id))
  }

  /** The folder's path if it is a mount point without files, or has this download already. */
  async #mountPointToFill(id: string, folder: string): Promise<string | undefined> {
    const path = await resolveFolder(folder, this.#engineRoot)
    if (!isDownloadId(id) || (await mountWithin(path)) !== path || !(await lstat(path)).isDirectory()) return undefined
    const directory = besideFolder(join(path, WITHIN), id)
    const isFree = existsSync(join(directory, COMPLETE)) || !(await hasOwnFiles(path))
    return isFree ? path : undefined
  }

  async #replaceable(id: string, folder: string): Promise<string> {
    if (!isDownloadId(id)) throw new CodedError('MALFORMED', 'invalid id of a download')
    const path = await resolveFolder(folder, this.#engineRoot)
    const mount = await mountWithin(path)
    if (!mount) return path
    throw new CodedError(
      'CONFLICT',
      `${mount} is a mount point, so the folder cannot be replaced: restore it into a volume with --to, and copy the files`,
    )
  }

  async #note(id: string, path: string): Promise<void> {
    await mkdir(this.#index, { recursive: true, mode: 0o700 })
    await writeFileDurably(join(this.#index, id), path, 0o600)
  }

  /** Empty if there is no such download. */
  async #folderOf(id: string): Promise<string> {
    return isDownloadId(id) ? textIn(join(this.#index, id)) : ''
  }
}

function besideFolder(path: string, id: string): string {
  return join(dirname(path), `${DOWNLOAD_PREFIX}${id}`)
}

function filesIn(download: string): string {
  return join(download, VOLUME_FOLDER, existsSync(join(download, IS_FILE)) ? SINGLE_FILE : '')
}

/** A parent's mode may be all that keeps other users of the host from the files. */
async function makeParents(path: string, [own, ...above]: readonly Ownership[]): Promise<void> {
  const parent = dirname(path)
  if (existsSync(parent)) return
  await makeParents(parent, above)
  await mkdir(parent, { recursive: true, mode: 0o700 })
  if (own) await chown(parent, own.uid, own.gid)
  await chmod(parent, own?.mode ?? 0o755)
}

/** Follows symbolic links, as the engine does for a bind mount. The folder need not exist. */
export async function resolveFolder(name: string, engineRoot: string): Promise<string> {
  const path = await resolved(pathOfFolder(name))
  const remedy = `list only other folders in the service's label ${BACKUPS.binds.label}`
  if (!isStorableFolder(path) || overlaps(path, await resolved(engineRoot)))
    throw new CodedError('CONFLICT', `${path} belongs to the system or to the engine: ${remedy}`)
  const found = await orIfAbsent(lstat(path), undefined)
  if (found && !found.isDirectory() && !found.isFile())
    throw new CodedError('CONFLICT', `${path} is no folder or file: make the mount read-only, or ${remedy}`)
  return path
}

/** A mount point cannot be renamed, and a mount below the folder would go with the former contents. */
export async function mountWithin(path: string): Promise<string | undefined> {
  const mounts = parseMounts(await readFile('/proc/self/mountinfo', 'utf8'))
  return mounts.find(({ point }) => isWithin(point, path))?.point
}
