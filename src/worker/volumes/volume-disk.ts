// swarmd's own directory on the disk of the engine's volumes. Copies and scratch folders lie there, so that they become a volume by a
// rename. The directory is opened at its first use, because only the engine knows its path, and the engine may start after swarmd.

import { constants, existsSync } from 'node:fs'
import { copyFile, mkdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Scope } from '../../lib/async/scope.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { EngineClient } from '../docker/engine-client.ts'
import { CopyStore } from './copy-store.ts'
import { removeTree } from './directories.ts'
import { HostFolders } from './host-folders.ts'
import type { LocalCopies } from './local-copies.ts'
import type { VolumeLocks } from './volume-locks.ts'

export interface VolumeDiskOptions {
  readonly engine: EngineClient
  readonly locks: Pick<VolumeLocks, 'copies'>
  readonly localCopiesIn: (root: string, hasReflinks: boolean) => LocalCopies
  /** runs the deletions in the background */
  readonly scope: Scope
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

interface Disk {
  /** the engine's directory of volumes */
  readonly volumes: string
  readonly copies: CopyStore
  readonly localCopies: LocalCopies
  readonly folders: HostFolders
  /** a directory for snapshots, buffered patches and unpacked archives; it is emptied when swarmd starts */
  readonly scratch: string
  readonly hasReflinks: boolean
}

/** swarmd's directory within the engine's data directory. The number is the version of its layout. */
const DIRECTORY = 'swarmd-volumes/1'

export class VolumeDisk {
  readonly #options: VolumeDiskOptions
  #opened: Promise<Disk> | undefined

  constructor(options: VolumeDiskOptions) {
    this.#options = options
  }

  /** Opens the directory once. After a failure, the next call tries again. */
  open(): Promise<Disk> {
    this.#opened ??= openDisk(this.#options).catch((error: unknown) => {
      this.#opened = undefined
      throw error
    })
    return this.#opened
  }

  /** The result of `open`; undefined if nobody has called it, or if it has failed. */
  get opened(): Promise<Disk> | undefined {
    return this.#opened
  }

  /** Calls `work` with an empty folder, and deletes that folder afterwards. */
  async withScratch<T>(work: (directory: string, disk: Disk) => Promise<T>): Promise<T> {
    const disk = await this.open()
    const directory = join(disk.scratch, this.#options.random.id())
    await mkdir(directory, { recursive: true, mode: 0o700 })
    try {
      return await work(directory, disk)
    } finally {
      await removeTree(directory)
    }
  }

  /** Calls `work` under the lock of this volume's copies. */
  withCopies<T>(id: string, work: (copies: CopyStore) => Promise<T>): Promise<T> {
    return this.#options.locks
      .copies(id, async () => work((await this.open()).copies))
      .catch((error: unknown) => {
        // Local copies only speed up the next backup. Delete them, so that the move or restore has room when it is tried again.
        if (errorCode(error) === 'VOLUME_DISK_FULL') this.trimLocalCopies((localCopies) => localCopies.trim([]))
        throw error
      })
  }

  /** Deletes local copies in the background, since that can take long. */
  trimLocalCopies(trim: (localCopies: LocalCopies) => Promise<void>): void {
    this.#options.scope.spawn('trim', async () => {
      await this.#opened
        ?.then(({ localCopies }) => trim(localCopies))
        .catch((error: unknown) =>
          this.#options.log.warn({ err: errorMessage(error) }, 'could not delete a local copy'),
        )
    })
  }
}

async function openDisk({ engine, localCopiesIn, clock, random }: VolumeDiskOptions): Promise<Disk> {
  const { DockerRootDir: root }: { DockerRootDir: string } = await engine.docker().info()
  const volumes = join(root, 'volumes')
  if (!existsSync(volumes)) throw new CodedError('CONFLICT', `swarmd cannot read the engine's directory ${volumes}`)
  const scratch = join(root, DIRECTORY, 'scratch')
  await removeTree(scratch)
  await mkdir(scratch, { recursive: true, mode: 0o700 })
  const hasReflinks = (await stat(volumes)).dev === (await stat(scratch)).dev && (await canClone(scratch))
  const copies = new CopyStore(join(root, DIRECTORY, 'copies'), clock, random)
  return {
    volumes,
    copies,
    folders: new HostFolders(join(root, DIRECTORY, 'folders'), root, clock),
    localCopies: localCopiesIn(join(root, DIRECTORY, 'backups'), hasReflinks),
    scratch,
    hasReflinks,
  }
}

async function canClone(directory: string): Promise<boolean> {
  const [original, clone] = [join(directory, 'original'), join(directory, 'clone')]
  try {
    await writeFile(original, 'x')
    await copyFile(original, clone, constants.COPYFILE_FICLONE_FORCE)
    return true
  } catch {
    return false
  } finally {
    await Promise.all([rm(original, { force: true }), rm(clone, { force: true })])
  }
}
