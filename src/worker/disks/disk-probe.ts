// Finds out whether a folder of this machine has data, and on which file system it lies.

import type { BigIntStats } from 'node:fs'
import { type FileHandle, lstat, open, opendir, readFile, readlink, realpath } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { isWithin, MAX_BIND_SOURCES } from '../../api/mounts/bind-sources.ts'
import { KeyedMutex } from '../../lib/async/keyed-mutex.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorCode } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import { type Mount, parseMounts } from '../../lib/files/mount-table.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { runProgram } from '../../lib/process/program.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { isNetworkType } from '../docker/bind-probe.ts'
import type { DiskAccess, FileSystem, FolderLook } from './disk-access.ts'
import { fileSystemOf, hasDevice } from './file-system.ts'
import { LookQueue } from './look-queue.ts'

/** Opens anything without reading it, also a socket or a pipe (open(2)). Node has no name for the flag. */
const O_PATH = 0o10000000
/** A folder with more directories than this has data, even without a file. */
const MAX_EMPTY_ENTRIES = 100
const MAX_LINKS = 40
const UUID_WITHIN_MS = 5_000

type Contents = Omit<Exclude<FolderLook, 'failing'>, 'fileSystem'>

interface Place {
  readonly contents: Contents
  readonly mountId: string
  readonly stats: BigIntStats
}

interface Known {
  readonly key: string
  readonly fileSystem: FileSystem
}

export class DiskProbe implements DiskAccess {
  readonly #file: string
  readonly #clock: Clock
  readonly #queues: Readonly<Record<'local' | 'network', LookQueue>>
  readonly #devices = new KeyedMutex()
  readonly #known = new Map<string, Known>()
  #reading: Promise<readonly Mount[]> | undefined

  /** @param file where the records are stored */
  constructor(file: string, clock: Clock) {
    this.#file = file
    this.#clock = clock
    this.#queues = { local: new LookQueue(clock), network: new LookQueue(clock) }
  }

  read(): Promise<string | undefined> {
    return orIfAbsent(readFile(this.#file, 'utf8'), undefined)
  }

  write(text: string): Promise<void> {
    return writeFileDurably(this.#file, text, 0o600)
  }

  async lookAt(path: string, hadData: boolean): Promise<FolderLook> {
    const before = await this.#mounts()
    const isNetwork =
      this.#known.get(path)?.fileSystem.kind === 'network' ||
      before.some(({ type, point }) => isNetworkType(type) && isWithin(path, point))
    const place = await this.#queues[isNetwork ? 'network' : 'local'].run(path, () =>
      placeOf(path).catch(() => undefined),
    )
    if (!place) return 'failing'
    const { contents, mountId } = place
    const known = this.#known.get(path)
    if (known?.key === keyOf(place, before) && (contents.hasData || !hadData))
      return { ...contents, fileSystem: known.fileSystem }
    // The table is read again, because the look may have waited for its turn, or caused an automount.
    const mounts = await this.#mounts()
    const mount = mounts.find(({ id }) => id === mountId)
    const uuid = mount && (await this.#devices.run(mount.source, () => this.#uuidOf(mount)))
    if (!mount || uuid === undefined) return 'failing'
    const fileSystem = fileSystemOf(mount, uuid)
    if (this.#known.size > 2 * MAX_BIND_SOURCES) this.#known.clear()
    this.#known.set(path, { key: keyOf(place, mounts), fileSystem })
    return { ...contents, fileSystem }
  }

  /** Looks at the same time share one reading, because each container makes the table longer. */
  #mounts(): Promise<readonly Mount[]> {
    this.#reading ??= readFile('/proc/self/mountinfo', 'utf8')
      .then(parseMounts, () => [])
      .finally(() => {
        this.#reading = undefined
      })
    return this.#reading
  }

  /** Empty if there is none; undefined if the device does not answer. `-p` bypasses a cache that may have the disk that was there before. */
  async #uuidOf(mount: Mount): Promise<string | undefined> {
    if (!hasDevice(mount)) return ''
    const read = (signal: AbortSignal): Promise<string | undefined> =>
      runProgram('blkid', ['-p', '-s', 'UUID', '-o', 'value', mount.source], { signal }).catch(() =>
        signal.aborted ? undefined : '',
      )
    return (await withinTime(this.#clock, UUID_WITHIN_MS, undefined, read))?.trim()
  }
}

/** Changes with the mount and with the folder, because the kernel uses the id of a mount again. */
function keyOf({ mountId, stats }: Place, mounts: readonly Mount[]): string {
  return JSON.stringify([mounts.find(({ id }) => id === mountId), `${stats.dev} ${stats.ino} ${stats.birthtimeNs}`])
}

/** Contents and mount come from one descriptor, so that they belong together even if somebody mounts the disk meanwhile. */
async function placeOf(path: string): Promise<Place> {
  const own = await openIfPresent(path)
  const handle = own ?? (await openNearestParent(path, MAX_LINKS))
  try {
    const stats = await handle.stat({ bigint: true })
    const mountId = /^mnt_id:\s*(\d+)/m.exec(await readFile(`/proc/self/fdinfo/${handle.fd}`, 'utf8'))?.[1] ?? ''
    const contents =
      own && stats.isDirectory()
        ? await contentsOf(`/proc/self/fd/${own.fd}`)
        : { hasData: own !== undefined && stats.isFile(), fileChangedMs: Number(stats.ctimeMs) }
    return { contents, mountId, stats }
  } finally {
    await handle.close()
  }
}

/** A symbolic link without a target counts as its target, because that is where the folder would be. */
async function openNearestParent(path: string, linksLeft: number): Promise<FileHandle> {
  const target = linksLeft > 0 ? await readlink(path).catch(() => undefined) : undefined
  const next = target === undefined ? dirname(path) : resolve(await realpath(dirname(path)), target)
  return (await openIfPresent(next)) ?? openNearestParent(next, linksLeft - (target === undefined ? 0 : 1))
}

function openIfPresent(path: string): Promise<FileHandle | undefined> {
  return open(path, O_PATH).catch((error: unknown) => {
    if (errorCode(error) !== 'ENOENT' && errorCode(error) !== 'ENOTDIR') throw error
    return undefined
  })
}

/**
 * Directories alone are no data: a new disk has `lost+found`, and the engine creates the paths of other mounts in a bare mount point.
 * A directory that a file server closes to root counts as filled, as that of a database is.
 */
async function contentsOf(folder: string): Promise<Contents> {
  const directories = [Buffer.from(folder)]
  let count = 0
  for (const directory of directories) {
    try {
      for await (const entry of await opendir(directory, { encoding: 'latin1' })) {
        const path = Buffer.concat([directory, Buffer.from(`/${entry.name}`, 'latin1')])
        if (entry.isFile() || entry.isSymbolicLink())
          return { hasData: true, fileChangedMs: (await lstat(path).catch(() => undefined))?.ctimeMs }
        if (++count > MAX_EMPTY_ENTRIES) return { hasData: true }
        if (entry.isDirectory()) directories.push(path)
      }
    } catch (error) {
      if (errorCode(error) === 'EACCES') return { hasData: true }
      if (errorCode(error) !== 'ENOENT') throw error
    }
  }
  return { hasData: false }
}
