// Stores a node's volumes and images with the real restic, and brings volumes back.

import { createWriteStream } from 'node:fs'
import { lstat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import {
  type AnonymousVolume,
  type BackupCommandOf,
  IMAGE_FILE,
  type StoredSnapshot,
  type StoredVolumes,
  VOLUME_FOLDER,
} from '../../api/backup-commands.ts'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import { parseSnapshot, type SnapshotSubject, tagsOf } from '../../api/backups/snapshot-tags.ts'
import type { Progress } from '../../api/volumes/commands.ts'
import { CodedError } from '../../lib/errors.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { digHoles, measureTree, orIfAbsent } from '../volumes/directories.ts'
import type { EngineVolumes } from '../volumes/engine-volumes.ts'
import type { NodeBackups } from './node-backups.ts'
import { type NewSnapshot, ResticRepository, type ResticRepositoryOptions } from './restic-repository.ts'

export interface ResticBackupsOptions extends Omit<ResticRepositoryOptions, 'cacheDirectory'> {
  readonly volumes: Pick<
    EngineVolumes,
    'atOneMoment' | 'anonymous' | 'trimLocalCopies' | 'fillCopy' | 'withFolder' | 'ownFolder'
  >
  /** `docker save`; the stream fails if it is cut off */
  readonly saveImage: (name: string) => Promise<Readable>
}

type Storing = BackupCommandOf<'store-volumes' | 'store-files' | 'store-image'>

/** The hosts under which `restic snapshots` lists what is no volume. No volume can have such a name. */
const STATE_HOST = '@state'
const IMAGE_HOST = '@images'
const FILE_NAME = /^\w[\w.-]{0,99}$/

export class ResticBackups extends ResticRepository implements NodeBackups {
  readonly #volumes: ResticBackupsOptions['volumes']
  readonly #saveImage: ResticBackupsOptions['saveImage']
  readonly #clock: Clock

  constructor(options: ResticBackupsOptions) {
    super({ ...options, cacheDirectory: () => options.volumes.ownFolder('restic-cache') })
    this.#volumes = options.volumes
    this.#saveImage = options.saveImage
    this.#clock = options.clock
  }

  async storeVolumes(command: BackupCommandOf<'store-volumes'>, signal: AbortSignal): Promise<StoredVolumes> {
    const { volumes, maxPauseMs } = command
    const startMs = this.#clock.nowMs()
    // Nothing is paused for a backup that cannot work.
    const problem = await this.problem()
    if (problem) throw repositoryError('RESTIC_MISSING', problem)
    return this.#volumes.atOneMoment({ volumes, maxPauseMs }, signal, async ({ directories, pauseMs, stillMs }) => {
      const timeMs = command.nowMs + Math.ceil(stillMs - startMs)
      const snapshots: StoredSnapshot[] = []
      for (const [at, { identity }] of volumes.entries()) {
        const directory = directories[at]!
        const { sizeBytes, files } = await measureTree(join(directory, VOLUME_FOLDER), signal)
        const subject = { ...identity, kind: 'volume', sizeBytes, isEmpty: files === 0 } as const
        const source = { directory, names: [VOLUME_FOLDER] }
        snapshots.push({
          ...(await this.#store(command, subject, { host: identity.name, timeMs, source }, signal)),
          sizeBytes,
        })
      }
      return { pauseMs, snapshots }
    })
  }

  anonymousVolumes(signal: AbortSignal): Promise<readonly AnonymousVolume[]> {
    return this.#volumes.anonymous(signal)
  }

  async storeFiles(
    command: BackupCommandOf<'store-files'>,
    input: Readable,
    signal: AbortSignal,
  ): Promise<StoredSnapshot> {
    const { subject, name, beside, nowMs } = command
    const names = [name, ...Object.keys(beside)]
    if (!names.every((one) => FILE_NAME.test(one))) throw new CodedError('MALFORMED', 'invalid name of a file')
    return this.#volumes.withFolder(async (directory) => {
      const file = createWriteStream(join(directory, name), { mode: 0o600 })
      // The iterator keeps a failure from closing the tunnel, which still has to carry the error.
      await pipeline(input.iterator({ destroyOnReturn: false }), file, { signal })
      for (const [other, text] of Object.entries(beside)) await writeFile(join(directory, other), text, { mode: 0o600 })
      return this.#store(command, subject, { host: STATE_HOST, timeMs: nowMs, source: { directory, names } }, signal)
    })
  }

  async storeImage(command: BackupCommandOf<'store-image'>, signal: AbortSignal): Promise<StoredSnapshot> {
    const { subject, nowMs } = command
    const input = (await this.#saveImage(subject.name)).on('error', () => {}) // `save` finds it failed
    try {
      return await this.#store(
        command,
        subject,
        { host: IMAGE_HOST, timeMs: nowMs, source: { input, name: IMAGE_FILE } },
        signal,
      )
    } finally {
      input.destroy()
    }
  }

  download(
    command: BackupCommandOf<'download-volume'>,
    onProgress: (progress: Progress) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { id, generation, snapshotId, lineage, sizeBytes } = command
    const onWritten = (bytes: number): void =>
      onProgress({
        bytes: Math.min(bytes, sizeBytes),
        percent: Math.min(99, Math.floor((100 * bytes) / (sizeBytes || 1))),
      })
    return this.#volumes.fillCopy(
      { id, generation, origin: snapshotId, lineage },
      signal,
      async (directory, sparing) => {
        const hasHoles = await this.restore(command, directory, onWritten, sparing)
        const files = join(directory, VOLUME_FOLDER)
        // A symbolic link in a forged snapshot would make a folder of this machine the volume.
        if (!(await orIfAbsent(lstat(files), undefined))?.isDirectory())
          throw repositoryError(
            'SNAPSHOT_MISSING',
            `the snapshot ${snapshotId.slice(0, 8)} has no volume: choose another one`,
          )
        if (!hasHoles) await digHoles(files, sparing)
        return files
      },
    )
  }

  trimLocalCopies({ keep }: BackupCommandOf<'trim-local-copies'>): Promise<void> {
    return this.#volumes.trimLocalCopies(keep)
  }

  async #store(
    { repository, origin }: Storing,
    subject: SnapshotSubject,
    snapshot: Omit<NewSnapshot, 'tags'>,
    signal: AbortSignal,
  ): Promise<StoredSnapshot> {
    const timeMs = Math.ceil(snapshot.timeMs)
    const tags = tagsOf(origin, subject)
    if (!parseSnapshot({ id: '0'.repeat(64), time: formatTime(timeMs), tags }))
      throw new CodedError(
        'INVALID_PARAMETER',
        `the names and labels of ${snapshot.host} do not fit into a snapshot: shorten them`,
      )
    return { ...(await this.save(repository, { ...snapshot, timeMs, tags }, signal)), timeMs }
  }
}
