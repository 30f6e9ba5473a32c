// Stores a node's volumes and images with the real restic, and brings volumes back.

import { setMaxListeners } from 'node:events'
import { createWriteStream } from 'node:fs'
import { lstat, mkdir, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { FolderLook } from '../../api/backups/folder-look.ts'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import {
  DRAFT_TIME_MS,
  draftTag,
  parseSnapshot,
  type SnapshotSubject,
  tagsOf,
  type VolumeSubject,
} from '../../api/backups/snapshot-tags.ts'
import {
  type AnonymousVolume,
  type BackupCommandOf,
  type Download,
  IMAGE_FILE,
  type StoredSnapshot,
  type StoredVolumes,
  VOLUME_FOLDER,
  type VolumeToStore,
} from '../../api/messages/backup-commands.ts'
import { isFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Progress } from '../../api/volumes/commands.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { fewAtOnce } from '../../lib/async/few-at-once.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { resolved } from '../../lib/files/resolved.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { type PartsCopy, viewOf } from '../volumes/busy-parts.ts'
import { digHoles, measureTree, type Room, restoreRoomBytes } from '../volumes/directories.ts'
import { replacesFiles } from '../volumes/files-in-place.ts'
import { SINGLE_FILE } from '../volumes/host-folders.ts'
import type { RepositoryVolumes } from '../volumes/repository-volumes.ts'
import { lookAtFolder, ownFilesIn } from './look-at-folder.ts'
import type { NodeBackups } from './node-backups.ts'
import { type NewSnapshot, ResticRepository, type Saved } from './restic-repository.ts'
import type { ResticRunnerOptions } from './restic-runner.ts'
import { type Place, placeOf, requireWayBack } from './restore-room.ts'
import { fileSource, unwrapFile } from './single-file.ts'
import { type Copier, type Reading, storeTogether, type Tree, type TreeSnapshot } from './store-together.ts'

export interface ResticBackupsOptions extends Omit<ResticRunnerOptions, 'cacheDirectory'> {
  readonly volumes: Pick<
    RepositoryVolumes,
    | 'localCopies'
    | 'hook'
    | 'directoryOf'
    | 'scarceRoom'
    | 'deleteData'
    | 'withPartsCopied'
    | 'anonymous'
    | 'fillCopy'
    | 'fillFolder'
    | 'withFolder'
    | 'ownFolder'
  >
  /** `docker save`; the stream fails if it is cut off */
  readonly saveImage: (name: string) => Promise<Readable>
  /** where swarmd keeps its keys and state */
  readonly stateDirectory: string
  readonly log: Log
}

type Storing = BackupCommandOf<'store-volumes' | 'store-files' | 'store-image'>

type VolumeTree = Tree & Pick<VolumeToStore, 'source'>

/** The hosts under which `restic snapshots` lists what is no volume. No volume can have such a name. */
const STATE_HOST = '@state'
const IMAGE_HOST = '@images'
const FOLDERS_AT_ONCE = 16
const PROGRESS_STEP_BYTES = 4 * 1024 * 1024
const FILE_NAME = /^\w[\w.-]{0,99}$/

export class ResticBackups extends ResticRepository implements NodeBackups {
  readonly #volumes: ResticBackupsOptions['volumes']
  readonly #saveImage: ResticBackupsOptions['saveImage']
  readonly #stateDirectory: string
  readonly #clock: Clock
  readonly #log: Log

  constructor(options: ResticBackupsOptions) {
    super({ ...options, cacheDirectory: () => options.volumes.ownFolder('restic-cache') })
    this.#volumes = options.volumes
    this.#saveImage = options.saveImage
    this.#stateDirectory = options.stateDirectory
    this.#clock = options.clock
    this.#log = options.log
  }

  async storeVolumes(command: BackupCommandOf<'store-volumes'>, signal: AbortSignal): Promise<StoredVolumes> {
    const { volumes, maxPauseMs } = command
    const startMs = this.#clock.nowMs()
    // Nothing is paused for a backup that cannot work.
    const problem = await this.problem()
    if (problem) throw repositoryError('RESTIC_MISSING', problem)
    const trees = volumes.map(
      (volume): VolumeTree => ({
        source: volume.source,
        isByDefault: volume.identity.isByDefault,
        prepare: async () => {
          const { source, hook } = volume
          if (hook) await this.#volumes.hook({ kind: 'hook', name: source.name, command: hook }, signal)
          if (command.isReplaced) await this.#requireWayBack(source, signal)
        },
        directory: () => this.#pathToStore(command, volume),
        save: (reading) =>
          this.#saveVolume(command, volume, reading, command.nowMs + reading.stillMs - startMs, signal),
      }),
    )
    const copies = await this.#volumes.localCopies()
    const copier: Copier<VolumeTree> = {
      hasRoomFor: ({ source }, diskBytes) => copies.hasRoomFor(source.name, diskBytes),
      during: (some, work) => {
        const sources = some.map(({ source, isByDefault }) => ({ ...source, hasHostWriters: isByDefault }))
        return copies.during({ volumes: sources, maxPauseMs }, signal, work)
      },
      duringParts: (some, parts, work) =>
        this.#volumes.withPartsCopied({ volumes: some.map(({ source }) => source), maxPauseMs }, parts, signal, work),
      drop: ({ source }) => copies.drop(source.name),
    }
    const stored = await storeTogether(trees, { copier, clock: this.#clock, signal })
    const times = { pauseMs: stored.pauseMs, tookMs: Math.round(this.#clock.nowMs() - startMs) }
    this.#log.info({ volumes: volumes.map(({ source }) => source.name), ...times }, 'volumes read and stored')
    return stored
  }

  measureFolders(command: BackupCommandOf<'measure-folders'>, signal: AbortSignal): Promise<readonly FolderLook[]> {
    const { repository, paths, maxBytes, withinMs } = command
    const resolve = (name: string): Promise<string> => this.#volumes.directoryOf({ name, stamp: '' })
    const options = { repository, maxBytes, resolve, stateDirectory: this.#stateDirectory }
    return withinTime(this.#clock, withinMs, signal, async (limited) => {
      setMaxListeners(0, limited)
      const looks: FolderLook[] = []
      await fewAtOnce(paths, FOLDERS_AT_ONCE, async (path, at) => {
        looks[at] = await lookAtFolder(path, options, limited)
      })
      signal.throwIfAborted()
      return looks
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

  async download(
    command: BackupCommandOf<'download-volume'>,
    onProgress: (progress: Progress) => void,
    signal: AbortSignal,
  ): Promise<Download> {
    const { id, generation, snapshotId, lineage, sizeBytes, mayReplace, deletes } = command
    const onWritten = (bytes: number): void =>
      onProgress({
        bytes: Math.min(bytes, sizeBytes),
        percent: Math.min(99, Math.floor((100 * bytes) / (sizeBytes || 1))),
      })
    const copy = { id, generation, origin: snapshotId, lineage }
    const { folder, isFile, spares } = command
    if (folder) await this.#requireNoOwnFiles(await resolved(pathOfFolder(folder)), command, 'replaced')
    const hasFiles = folder && spares ? await replacesFiles(folder, spares) : undefined
    const requireRoom = (room: Room): Promise<Place> => this.#placeOf(command, room, signal)
    const room = folder ? undefined : await this.#volumes.scarceRoom(copy, sizeBytes, mayReplace ?? deletes, signal)
    if (room && (await requireRoom(room)) === 'in place' && mayReplace) {
      await this.#requireWayBack(mayReplace, signal).catch((error: unknown) => {
        throw errorCode(error) === 'CONFLICT'
          ? new CodedError(
              'CONFLICT',
              `the disk has no room for both, and the present data stays: ${errorMessage(error)}`,
            )
          : error
      })
      const file = { kind: 'fetch-file', repository: command.repository, snapshotId, name: VOLUME_FOLDER } as const
      await this.fetchFile(file, counting(onWritten), signal)
      return { needsRoom: true }
    }
    if (deletes) await this.#volumes.deleteData(deletes)
    const fill = async (directory: string, sparing: AbortSignal): Promise<string> => {
      const hasHoles = await this.restore(command, directory, onWritten, sparing)
      const files = join(directory, VOLUME_FOLDER)
      // A symbolic link in a forged snapshot would make a folder of this machine the volume.
      if (!(await orIfAbsent(lstat(files), undefined))?.isDirectory())
        throw repositoryError(
          'SNAPSHOT_MISSING',
          `the snapshot ${snapshotId.slice(0, 8)} has no volume: choose another one`,
        )
      if (!hasHoles) await digHoles(files, sparing)
      if (folder && isFile) await unwrapFile(files, snapshotId, command.isPartial)
      return files
    }
    if (folder)
      return {
        needsRoom: false,
        path: await this.#volumes.fillFolder({ id, folder, requireRoom }, signal, fill),
        ...(hasFiles && { hasFiles }),
      }
    await this.#volumes.fillCopy(copy, signal, fill)
    return { needsRoom: false }
  }

  async trimLocalCopies({ keep }: BackupCommandOf<'trim-local-copies'>): Promise<void> {
    await (await this.#volumes.localCopies()).trim(keep)
  }

  /** Reads the snapshot's tags, which account for holes and hard links, only if its apparent size does not fit on the disk. */
  async #placeOf(
    { repository, snapshotId, sizeBytes }: BackupCommandOf<'download-volume'>,
    room: Room,
    signal: AbortSignal,
  ): Promise<Place> {
    if (sizeBytes <= room.besideBytes) return 'beside'
    const snapshot = parseSnapshot(await this.find(repository, snapshotId, signal))
    return placeOf(snapshot?.kind === 'volume' ? snapshot : { sizeBytes }, room, await this.keepsHoles())
  }

  /** This is checked before the tasks stop, and again afterwards, because the data may have grown. */
  async #requireWayBack(volume: RequiredVolume, signal: AbortSignal): Promise<void> {
    const directory = await this.#volumes.directoryOf(volume)
    const size = await measureTree(directory, signal)
    requireWayBack(size, await restoreRoomBytes(directory, size.diskBytes), await this.keepsHoles())
  }

  /** @throws {CodedError} CONFLICT */
  async #requireNoOwnFiles(
    path: string,
    { repository }: Pick<Storing, 'repository'>,
    what: 'stored' | 'replaced',
  ): Promise<void> {
    const reason = await ownFilesIn(path, { repository, stateDirectory: this.#stateDirectory })
    if (reason) throw new CodedError('CONFLICT', `${path} cannot be ${what}, because ${reason}`)
  }

  /** @throws {CodedError} VOLUME_MISSING, CONFLICT */
  async #pathToStore(command: BackupCommandOf<'store-volumes'>, { source, identity }: VolumeToStore): Promise<string> {
    const path = await this.#volumes.directoryOf(source)
    // A link may lead elsewhere than when the folder was measured.
    if (identity.isByDefault) await this.#requireNoOwnFiles(path, command, 'stored')
    if (command.takesFiles || !isFolder(source.name) || !(await stat(path)).isFile()) return path
    throw new CodedError(
      'CONFLICT',
      `${path} is a single file, which backups include only when the cluster's upgrade is finished`,
    )
  }

  async #saveVolume(
    command: BackupCommandOf<'store-volumes'>,
    volume: VolumeToStore,
    reading: Reading,
    timeMs: number,
    signal: AbortSignal,
  ): Promise<TreeSnapshot> {
    const { source, identity, parentId } = volume
    const { directory, kind, partsCopy } = reading
    const path = isFolder(source.name) ? await this.#volumes.directoryOf(source) : undefined
    const isLinked = path !== undefined && path !== pathOfFolder(source.name)
    const save = (files: NewSnapshot['source'], form: Pick<VolumeSubject, 'isFile'> = {}): Promise<TreeSnapshot> => {
      const whole = { ...identity, ...form, ...(isLinked && ({ isLinked } as const)) }
      return this.#saveTree(command, { identity: whole, parentId, files }, reading, timeMs, signal)
    }
    if (path === undefined || !(await stat(path)).isFile())
      return save(
        kind === 'copy'
          ? { directory: dirname(directory), names: [VOLUME_FOLDER] }
          : await this.#inPlace(directory, partsCopy),
      )
    const copy = kind === 'copy' ? directory : partsCopy?.directory
    const file = copy ? join(copy, SINGLE_FILE) : directory
    return this.#volumes.withFolder(async (scratch) =>
      save(await fileSource(file, basename(source.name), scratch), { isFile: true }),
    )
  }

  async #saveTree(
    command: Storing & { readonly isReplaced?: boolean },
    {
      identity,
      parentId = '',
      files: source,
    }: Pick<VolumeToStore, 'identity' | 'parentId'> & { readonly files: NewSnapshot['source'] },
    { size: { sizeBytes, diskBytes, fullBytes, files }, kind }: Reading,
    timeMs: number,
    signal: AbortSignal,
  ): Promise<TreeSnapshot> {
    const wantedMark = command.isReplaced ? 'replaced' : undefined
    const lastingMark = kind === 'busy' ? 'inconsistent' : wantedMark
    const subjectOf = (isMarked: boolean): VolumeSubject => ({
      ...{ ...identity, kind: 'volume', sizeBytes, isEmpty: files === 0 },
      ...{ diskBytes: Math.ceil(diskBytes), fullBytes: Math.ceil(fullBytes) },
      mark: isMarked ? 'inconsistent' : wantedMark,
    })
    const isMarked = kind !== 'copy'
    const snapshot = {
      // `restic restore latest --host VOLUME` must not take a marked snapshot.
      host: lastingMark ? `${identity.name}@${lastingMark}` : identity.name,
      source,
      // restic's default parent could be a snapshot that missed an mmap write but has the file's current timestamps.
      parentId: kind === 'unproven' ? parentId : undefined,
      allowsGaps: isMarked,
      timeMs,
    }
    if (kind === 'unproven' && !(await this.canRetag()))
      return this.#storeDraft(command, subjectOf(false), snapshot, signal)
    const saved = { ...(await this.#store(command, subjectOf(isMarked), snapshot, signal)), sizeBytes }
    const proved = { tags: tagsOf(command.origin, subjectOf(false)), timeMs: saved.timeMs }
    return {
      ...saved,
      unmark: async () => ({
        ...saved,
        snapshotId: await this.retag(command.repository, saved.snapshotId, proved, signal),
      }),
    }
  }

  async #storeDraft(
    { repository, origin }: Storing,
    subject: VolumeSubject,
    snapshot: Omit<NewSnapshot, 'tags'>,
    signal: AbortSignal,
  ): Promise<TreeSnapshot> {
    const { timeMs, ...rest } = tagged(origin, subject, snapshot)
    const proved = { ...rest, timeMs, tags: [...rest.tags, draftTag(timeMs)] }
    const draft = { ...proved, host: `${subject.name}@inconsistent`, timeMs: DRAFT_TIME_MS }
    const saved = { ...(await this.save(repository, draft, signal)), timeMs, sizeBytes: subject.sizeBytes }
    return {
      ...saved,
      isDraft: true,
      unmark: async () => ({ ...saved, snapshotId: await this.redate(repository, saved.snapshotId, proved, signal) }),
    }
  }

  /** restic stores a folder under its own name, so mount the tree under the name that the snapshot needs. */
  async #inPlace(from: string, copy: PartsCopy | undefined): Promise<NewSnapshot['source']> {
    const directory = await this.#volumes.ownFolder('in-place')
    const at = join(directory, VOLUME_FOLDER)
    await mkdir(at, { recursive: true, mode: 0o700 })
    return { directory, names: [VOLUME_FOLDER], view: viewOf(from, at, copy) }
  }

  async #store(
    { repository, origin }: Storing,
    subject: SnapshotSubject,
    snapshot: Omit<NewSnapshot, 'tags'>,
    signal: AbortSignal,
  ): Promise<StoredSnapshot & Saved> {
    const whole = tagged(origin, subject, snapshot)
    return { ...(await this.save(repository, whole, signal)), timeMs: whole.timeMs }
  }
}

/** @throws {CodedError} INVALID_PARAMETER if nobody could read the tags */
function tagged(origin: Storing['origin'], subject: SnapshotSubject, snapshot: Omit<NewSnapshot, 'tags'>): NewSnapshot {
  const timeMs = Math.ceil(snapshot.timeMs)
  const tags = tagsOf(origin, subject)
  if (!parseSnapshot({ id: '0'.repeat(64), time: formatTime(timeMs), tags }))
    throw new CodedError(
      'INVALID_PARAMETER',
      `the names and labels of ${snapshot.host} do not fit into a snapshot: shorten them`,
    )
  return { ...snapshot, timeMs, tags }
}

/** A stream that discards its bytes, and reports how many it has got. */
function counting(onBytes: (bytes: number) => void): Writable {
  let [bytes, reportedBytes] = [0, 0]
  return new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      bytes += chunk.length
      if (bytes - reportedBytes >= PROGRESS_STEP_BYTES) {
        reportedBytes = bytes
        onBytes(bytes)
      }
      done()
    },
  })
}
