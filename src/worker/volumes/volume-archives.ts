// Reads and writes a volume's files as a tar stream, for the requests of users.

import { chmod, chown, mkdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Labels } from '../../api/spec.ts'
import { keptName } from '../../api/volumes/commands.ts'
import type { CopySettings } from '../../api/volumes/labels.ts'
import { firstLineage, type Lineage, unpacked } from '../../api/volumes/lineage.ts'
import { folderVolume } from '../../api/volumes/project-names.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { type ArchiveFacts, readArchive, writeArchive } from './archive.ts'
import { isEmpty, restoreReserveBytes, syncDisk, withDiskReserve } from './directories.ts'
import { editedFolder, editedPaths, keepReplaced, writeEdits } from './edited-files.ts'
import { writeExport } from './export-archive.ts'
import { refuseWrongArchive, sharesNoName, stripFolders } from './extra-folder.ts'
import { SINGLE_FILE } from './host-folders.ts'
import type { VolumeCatalog } from './volume-catalog.ts'
import type { VolumeContainers } from './volume-containers.ts'
import type { VolumeDisk } from './volume-disk.ts'
import type { VolumeFreezer } from './volume-freezer.ts'
import type { VolumeLocks } from './volume-locks.ts'
import type { WriterPauses } from './writer-pauses.ts'

export interface VolumeArchivesOptions {
  readonly catalog: Pick<VolumeCatalog, 'absence' | 'directoryOf' | 'hasData' | 'install' | 'update'>
  readonly containers: Pick<VolumeContainers, 'isWritten' | 'requireUnused'>
  readonly freezer: Pick<VolumeFreezer, 'hook' | 'freezeLocally' | 'localCopiesIn'>
  readonly pauses: Pick<WriterPauses, 'whilePaused'>
  readonly disk: Pick<VolumeDisk, 'open' | 'withScratch'>
  readonly locks: Pick<VolumeLocks, 'volumes' | 'catalog'>
  readonly clock: Clock
  readonly random: Random
}

interface RestoreOptions {
  readonly labels: Labels
  /** the lineage of a lost volume that this one replaces */
  readonly lost: Lineage | undefined
  /** fails if the volume has data already */
  readonly isFill?: boolean
  /** how many folders around the data are dropped */
  readonly strip?: number
  /** fails if the archive has no files, or the data seems to lie in a folder of it */
  readonly checksFolder?: boolean
}

interface Restored {
  /** the name under which the previous data is kept; empty if there was none */
  readonly keptAs: string
  /** The volume had data, and has kept none of the names at its root. */
  readonly sharesNoName: boolean
}

const EDIT_PAUSE_MS = 30_000

export class VolumeArchives {
  readonly #options: VolumeArchivesOptions

  constructor(options: VolumeArchivesOptions) {
    this.#options = options
  }

  /** Writes a snapshot of the volume as a tar stream. A slow reader does not lengthen the pause of containers. */
  async backUp(
    source: RequiredVolume,
    settings: Pick<CopySettings, 'hook' | 'maxPauseMs'>,
    output: Writable,
    signal: AbortSignal,
  ): Promise<void> {
    const { hook, maxPauseMs } = settings
    const isWritten = await this.#options.containers.isWritten(source.name)
    if (hook) await this.#options.freezer.hook({ kind: 'hook', name: source.name, command: hook }, signal)
    if (!isWritten || (await this.#options.disk.open()).hasReflinks) {
      const volumes = [{ ...source, id: this.#options.random.id() }]
      const write = ([files]: readonly string[]): Promise<void> => writeArchive(files!, output, signal)
      await this.#options.freezer.freezeLocally(volumes, isWritten ? maxPauseMs : 0, write, signal)
      return
    }
    await this.#options.disk.withScratch((scratch) =>
      this.#options.freezer
        .localCopiesIn(scratch, false)
        .during({ volumes: [source], maxPauseMs }, signal, (moment) =>
          writeArchive(moment.directories[0]!, output, signal),
        ),
    )
  }

  /**
   * Writes volumes and folders as they are at one moment, for `swarmctl export`.
   * @param maxPauseMs 0: fails if a container writes to one of them
   */
  async export(
    sources: readonly (RequiredVolume & Pick<CopySettings, 'hook'>)[],
    maxPauseMs: number,
    output: Writable,
    signal: AbortSignal,
  ): Promise<void> {
    const { containers, freezer, disk, clock, random } = this.#options
    const write = (paths: readonly string[]): Promise<void> => {
      const all = sources.map(({ name }, at) => ({ name, path: paths[at]! }))
      return writeExport(all, clock.wallMs(), output, signal)
    }
    const written = await Promise.all(sources.map(({ name }) => containers.isWritten(name)))
    const volumes = sources.map(({ hook: _, ...source }) => ({ ...source, id: random.id() }))
    if (maxPauseMs === 0 || !written.includes(true))
      return void (await freezer.freezeLocally(volumes, 0, write, signal))
    for (const { name, hook } of sources) if (hook) await freezer.hook({ kind: 'hook', name, command: hook }, signal)
    const areFiles = await Promise.all(sources.map(async (one) => (await stat(await this.directoryOf(one))).isFile()))
    await disk.withScratch((scratch, { hasReflinks }) =>
      freezer
        .localCopiesIn(scratch, hasReflinks)
        .during({ volumes, maxPauseMs }, signal, ({ directories }) =>
          write(directories.map((directory, at) => (areFiles[at] ? join(directory, SINGLE_FILE) : directory))),
        ),
    )
  }

  /** @throws {CodedError} VOLUME_MISSING; CONFLICT if the volume is no plain directory */
  directoryOf(volume: RequiredVolume): Promise<string> {
    return this.#options.catalog.directoryOf(volume)
  }

  /** Replaces the volume's data with a tar stream, once the whole stream is on the disk. */
  async restore(
    { name, stamp }: RequiredVolume,
    { labels, lost, isFill, strip = 0, checksFolder }: RestoreOptions,
    input: Readable,
    signal: AbortSignal,
  ): Promise<Restored> {
    const { clock, random } = this.#options
    await this.#options.containers.requireUnused(name)
    return this.#options.disk.withScratch(async (scratch, disk) => {
      const files = join(scratch, 'data')
      const whole = strip > 0 ? join(scratch, 'archive') : files
      await mkdir(whole, { mode: 0o755 })
      const read = (sparing: AbortSignal): Promise<ArchiveFacts> => readArchive(whole, input, sparing)
      const { isBackup, hasDepth } = await withDiskReserve(disk.scratch, clock, signal, read, restoreReserveBytes)
      if (strip > 0) await stripFolders(whole, strip, files)
      await syncDisk(files)
      const keepAs = keptName(name, 'replaced', formatTime(clock.wallMs()))
      const install = async (): Promise<string> => {
        await this.#options.containers.requireUnused(name)
        if (isFill && (await this.#options.catalog.hasData(name)))
          throw new CodedError(
            'CONFLICT',
            `the volume ${name} has data already, and stays as it is: repeat the command`,
          )
        const replaces = [lost, await this.#options.catalog.update(name, (own) => own)].filter(
          (one) => one !== undefined,
        )
        const branch = random.id()
        const branching = { branch, stamp: stamp || branch, replaces, history: '', stillAt: formatTime(clock.wallMs()) }
        return this.#options.catalog.install(name, unpacked(name, branching), files, labels, keepAs)
      }
      // Another restore could take the former data away while these checks read it.
      return this.#options.locks.volumes([name], async () => {
        const present = { name, stamp: '' }
        const former = (await this.#options.catalog.absence(present)) ? undefined : await this.directoryOf(present)
        if (checksFolder && (strip > 0 || !isBackup)) await refuseWrongArchive(files, former, name, strip)
        if (former && !(await hasDepth(strip))) await copyOwnerAndMode(former, files)
        const isOther = former !== undefined && (await sharesNoName(files, former))
        const keptAs = await this.#options.locks.catalog(install)
        return { keptAs, sharesNoName: keptAs !== '' && isOther }
      })
    })
  }

  /**
   * Writes the files of a tar stream into the volume, while its containers are paused. It first saves all files that it will replace in
   * a new volume, so that an edit which fails halfway loses no data.
   * @returns the name of that volume; empty if no file was replaced
   */
  edit(volume: RequiredVolume, input: Readable, signal: AbortSignal): Promise<string> {
    const { name } = volume
    const { clock, random } = this.#options
    return this.#options.disk.withScratch(async (scratch, disk) => {
      const [edits, replaced] = [join(scratch, 'edits'), join(scratch, 'replaced')]
      for (const folder of [edits, replaced]) await mkdir(folder, { mode: 0o755 })
      await withDiskReserve(disk.scratch, clock, signal, (sparing) => readArchive(edits, input, sparing))
      const paths = await editedPaths(edits)
      const paused = (work: () => Promise<void>): Promise<number> =>
        this.#options.pauses.whilePaused([volume], EDIT_PAUSE_MS, work)
      return this.#options.locks.volumes([name], async () => {
        const directory = await editedFolder(await this.directoryOf(volume), paths)
        await paused(() => keepReplaced(directory, paths, replaced))
        const keptAs = (await isEmpty(replaced))
          ? ''
          : keptName(isFolder(name) ? folderVolume(name.slice(1)) : name, 'replaced', formatTime(clock.wallMs()))
        const keep = (): Promise<string> =>
          this.#options.catalog.install(keptAs, firstLineage(keptAs, random.id()), replaced, {}, `${keptAs}-earlier`)
        if (keptAs) await this.#options.locks.catalog(keep)
        await paused(() => writeEdits(directory, paths, edits))
        await syncDisk(directory)
        return keptAs
      })
    })
  }
}

async function copyOwnerAndMode(from: string, to: string): Promise<void> {
  const { uid, gid, mode } = await stat(from)
  await chown(to, uid, gid)
  await chmod(to, mode)
}
