// The volumes of a real Docker Engine. Copies lie in the engine's data directory, so that a copy becomes a volume by a rename.

import { constants, existsSync } from 'node:fs'
import { copyFile, mkdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import type { AnonymousVolume } from '../../api/backup-commands.ts'
import { dataMounts } from '../../api/data-mounts.ts'
import type { Task } from '../../api/objects.ts'
import { guardedVolumes, isHeldElsewhere } from '../../api/restart-exclusions.ts'
import type { Labels } from '../../api/spec.ts'
import { isFolder } from '../../api/stored-folders.ts'
import {
  type Command,
  EMPTIED_SUFFIX,
  type Inventory,
  keptName,
  type SourceVolume,
} from '../../api/volumes/commands.ts'
import { type CopySettings, KEPT_LABEL } from '../../api/volumes/labels.ts'
import { captured, firstLineage, granted, type Lineage, unpacked } from '../../api/volumes/lineage.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import type { EngineClient } from '../docker/engine-client.ts'
import { readArchive, writeArchive } from './archive.ts'
import { BLOCKS_FORMAT } from './blocks/frames.ts'
import { sendFiles } from './blocks/send-files.ts'
import { type BusyParts, copyParts, prepareCopy } from './busy-parts.ts'
import { ChangedFiles, markTime } from './changed-files.ts'
import { CopyStore, type FilledCopy } from './copy-store.ts'
import {
  isEmpty,
  measureTree,
  namesIn,
  type Room,
  removeTree,
  reserveBytes,
  restoreReserveBytes,
  restoreRoomBytes,
  syncDisk,
  withDiskReserve,
} from './directories.ts'
import { editedPaths, keepReplaced, writeEdits } from './edited-files.ts'
import { HostFolders } from './host-folders.ts'
import { KeyedMutex } from './keyed-mutex.ts'
import { LocalCopies, type LocalCopiesOptions, type Moment, type MomentRequest } from './local-copies.ts'
import { type Absence, lineageAfter, type NodeVolumes, type Receiver, type Sender } from './node-volumes.ts'
import { PauseGate } from './pause-gate.ts'
import { guardPause, type PauseGuard, resumeListed } from './pause-guard.ts'
import { PauseReaders } from './pause-readers.ts'
import { runProgram } from './program.ts'
import { RemovedVolumes } from './removed-volumes.ts'
import { rsyncVersion } from './rsync.ts'
import { VolumeCatalog } from './volume-catalog.ts'
import { VolumeContainers } from './volume-containers.ts'
import { VolumeMarks } from './volume-marks.ts'
import { VolumeReport } from './volume-report.ts'

export interface EngineVolumesOptions {
  readonly engine: EngineClient
  /** a directory for small files that have to be written even when the disk is full */
  readonly runDirectory: string
  /** called when `removed` has a new description */
  readonly onRemoval?: () => void
  /** resumes paused containers if swarmd dies during a copy; undefined: they stay paused until swarmd starts again */
  readonly pauseGuard?: PauseGuard
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

interface Held {
  /** path of the files, which do not change while the volume is held */
  readonly files: string
  readonly untilMs: number
  readonly lineage?: Lineage | undefined
  /** tells when all held volumes have been read; set only if containers stay paused while the files are read */
  readonly readers?: PauseReaders | undefined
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
const PAUSED_PREFIX = 'paused-'
const EDIT_PAUSE_MS = 30_000

export class EngineVolumes implements NodeVolumes {
  readonly pauseGate: PauseGate
  readonly removed: RemovedVolumes
  readonly #options: EngineVolumesOptions
  readonly #containers: VolumeContainers
  readonly #catalog: VolumeCatalog
  readonly #report: VolumeReport
  readonly #scope = new Scope()
  /** the volumes that a `hold` command currently keeps unchanged, by id */
  readonly #held = new Map<string, Held>()
  readonly #mutex = new KeyedMutex()
  #opened: Promise<Disk> | undefined
  #rsync = ''
  readonly #changedFiles = new ChangedFiles()

  constructor(options: EngineVolumesOptions) {
    this.#options = options
    this.pauseGate = new PauseGate(options.clock)
    const containers = new VolumeContainers(options)
    const parts = { ...options, containers, marks: new VolumeMarks(options.random, options.clock) }
    this.#containers = containers
    this.#catalog = new VolumeCatalog({ ...parts, root: async () => (await this.#disk()).volumes })
    this.#report = new VolumeReport(parts)
    this.removed = new RemovedVolumes(
      (name) => this.#catalog.identify(name),
      () => options.onRemoval?.(),
    )
  }

  /** Resumes the containers that a killed swarmd has left paused, and runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { runDirectory, engine } = this.#options
    for (const name of await namesIn(runDirectory))
      if (name.startsWith(PAUSED_PREFIX)) this.#resume(join(runDirectory, name))
    await untilAborted(signal)
    await this.#scope.close()
    await this.#mutex.settled()
    engine.close()
  }

  async problem(): Promise<string> {
    try {
      await this.#disk()
      this.#rsync ||= await rsyncVersion()
      return ''
    } catch (error) {
      return errorMessage(error)
    }
  }

  absence(volume: RequiredVolume): Promise<Absence | undefined> {
    return this.#catalog.absence(volume)
  }

  async beginWriting(task: Task): Promise<void> {
    for (const { name } of dataMounts(task)) this.removed.reused(name)
    for (const { name } of dataMounts(task).filter(({ writes, storage }) => writes && storage === 'plain'))
      await this.#catalog.update(name, (lineage) => granted(lineage, task, this.#now()))
  }

  async hasCopies(task: Task): Promise<boolean> {
    for (const { name } of guardedVolumes(task)) {
      const lineage = await this.#catalog.update(name, (own) => own)
      if (isHeldElsewhere(lineage, task)) return true
    }
    return false
  }

  async list(command: Command<'list'>): Promise<Inventory> {
    const { maxSizeAgeMs } = command
    const { signal } = this.#scope
    const found = await this.#mutex.run('catalog', async () =>
      this.#report.withLineages(await this.#catalog.list(signal), command),
    )
    const volumes = await this.#report.withSizes(found, maxSizeAgeMs, signal)
    if (maxSizeAgeMs === 0) this.#rsync = '' // a user is asking, and may just have installed another rsync
    const problem = await this.problem()
    const disk = await this.#opened
    this.#trimLocalCopies((localCopies) => localCopies.trim(found.map(({ name }) => name)))
    const space = disk && (await statfs(disk.scratch))
    return {
      volumes,
      copies: disk ? [...(await disk.copies.list()), ...(await disk.folders.downloads())] : [],
      problem,
      rsync: this.#rsync,
      hasReflinks: disk?.hasReflinks ?? false,
      comparesBlocks: true,
      freeBytes: space ? space.bavail * space.bsize : 0,
    }
  }

  hook({ name, command }: Command<'hook'>, signal: AbortSignal): Promise<void> {
    // Takes the same lock as `hold`, because a paused container cannot run a command.
    return this.#mutex.run(`hold/${name}`, () => this.#containers.runHook(name, command, signal))
  }

  hold(
    { volumes, maxPauseMs, holders, history }: Command<'hold'>,
    whileHeld: () => Promise<unknown>,
    signal: AbortSignal,
    isCopy = true,
  ): Promise<number> {
    const keys = volumes.map(({ name }) => `hold/${name}`)
    return this.#mutex.run(keys, () =>
      this.#withScratch(async (scratch, { hasReflinks }) => {
        const directories = await Promise.all(volumes.map((volume) => this.#catalog.directoryOf(volume)))
        const untilMs = await markTime(directories[0]!, this.#options.clock)
        const clones = hasReflinks && maxPauseMs > 0 && !volumes.some(({ name }) => isFolder(name))
        const files = directories.map((directory, at) => (clones ? join(scratch, String(at)) : directory))
        const clone = async (paused: AbortSignal): Promise<void> => {
          for (const [at, directory] of directories.entries()) {
            await runProgram('cp', ['-a', '--reflink=always', '--', directory, files[at]!], { signal: paused })
          }
        }
        const readers = maxPauseMs > 0 && !clones ? new PauseReaders(volumes.map(({ id }) => id)) : undefined
        signal.throwIfAborted()
        try {
          for (const [at, { id, name }] of volumes.entries()) {
            const lineage = isCopy ? await this.#capture(name, { holders, history }, untilMs) : undefined
            this.#held.set(id, { files: files[at]!, untilMs, lineage, readers })
          }
          let released: Promise<unknown> | undefined
          const read = (): Promise<unknown> => {
            released = whileHeld()
            return readers ? Promise.race([released, readers.finished]) : released
          }
          const still = (): Promise<number> => this.#whileStill(volumes, maxPauseMs, clones ? clone : read)
          const names = volumes.map(({ name }) => name)
          const pauseMs = await (maxPauseMs > 0 ? this.pauseGate.pause(names, still) : still())
          await (released ?? whileHeld())
          // Check that the volumes still exist: one that was removed meanwhile was copied only in part.
          for (const volume of volumes) await this.#catalog.directoryOf(volume)
          return pauseMs
        } finally {
          for (const { id } of volumes) this.#held.delete(id)
        }
      }),
    )
  }

  async send({ volume, sinceMs, isMove }: Command<'send'>, receiver: Receiver, signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options
    // Refuse a move now if a container outside any task writes to the volume. Otherwise the move would stop the tasks, and only then fail.
    if (isMove) await this.#containers.requireUnwritten([volume.name], 'except by tasks')
    const directory = await this.#catalog.directoryOf(volume)
    const held = this.#held.get(volume.id)
    const { files, untilMs, lineage, readers }: Held = held ?? {
      files: directory,
      untilMs: await markTime(directory, clock),
    }
    const reads = files !== directory ? 'clone' : held ? 'still' : 'live'
    const onRead = readers?.begin(volume.id) ?? (() => {})
    const spoolFile = readers && join((await this.#disk()).scratch, random.id())
    await this.#changedFiles.during({ directory, sinceMs, untilMs, reads }, signal, async ({ paths, largeFiles }) => {
      const offer = largeFiles.length > 0 && { blocksFormat: BLOCKS_FORMAT }
      receiver.onChanges({ paths, seesRenames: true, ...offer, untilMs, lineage })
      const configFile = await this.#runFile('rsync-')
      await sendFiles({ directory: files, largeFiles, configFile, spoolFile, onRead }, receiver.bytes, signal)
    })
  }

  receive(command: Command<'receive'>, sender: Sender, signal: AbortSignal): Promise<void> {
    return this.#withCopies(command.volume.id, (copies) => copies.receive(command, sender, signal))
  }

  seal(command: Command<'seal'>): Promise<boolean> {
    return this.#withCopies(command.id, async (copies) => {
      await copies.seal(command)
      const last = await copies.lastBeforeEmpty(command.id)
      if (!last) return false
      const name = `${last.name.slice(0, 220)}${EMPTIED_SUFFIX}`
      return this.#mutex.run('catalog', async () => {
        if (await this.#catalog.hasData(name)) return false
        // Start a new lineage: as an ancestor of the volume, this data would count as redundant once the volume has files again.
        const lineage = firstLineage(last.name, this.#options.random.id())
        await this.#catalog.install(name, lineage, last.files, { [KEPT_LABEL]: last.name }, name)
        return true
      })
    })
  }

  install(command: Command<'install'>): Promise<Lineage | undefined> {
    const { volume, generation, labels, keepAs } = command
    return this.#withCopies(volume.id, async (copies) => {
      if (isFolder(volume.name)) {
        await this.#containers.requireUnwritten([volume.name])
        return void (await (await this.#disk()).folders.install(volume.id, keepAs))
      }
      const lineage = lineageAfter(command, await copies.lineageOf(volume.id, generation), this.#now())
      const files = copies.filesOf(volume.id, generation)
      await this.#mutex.run('catalog', () => this.#catalog.install(volume.name, lineage, files, labels, keepAs))
      return this.#catalog.update(volume.name, (stored) => stored)
    })
  }

  choose(command: Command<'choose'>): Promise<void> {
    return this.#mutex.run('catalog', () => this.#catalog.choose(command))
  }

  rename({ volume, keepAs }: Command<'rename'>): Promise<void> {
    return this.#mutex.run('catalog', () => this.#catalog.rename(volume, keepAs))
  }

  async remove({ name }: Command<'remove'>): Promise<void> {
    await this.#mutex.run('catalog', () => this.#catalog.remove(name))
    this.#trimLocalCopies((localCopies) => localCopies.drop(name))
  }

  drop(command: Command<'drop'>): Promise<void> {
    return this.#withCopies(command.id, async (copies) => {
      await (await this.#disk()).folders.drop(command.id)
      await copies.drop(command)
    })
  }

  /** Writes a snapshot of the volume as a tar stream. A slow reader does not lengthen the pause of containers. */
  async backUp(
    source: RequiredVolume,
    settings: Pick<CopySettings, 'hook' | 'maxPauseMs'>,
    output: Writable,
    signal: AbortSignal,
  ): Promise<void> {
    const { hook, maxPauseMs } = settings
    const isWritten = await this.#containers.isWritten(source.name)
    if (hook) await this.hook({ kind: 'hook', name: source.name, command: hook }, signal)
    if (!isWritten || (await this.#disk()).hasReflinks) {
      const volumes = [{ ...source, id: this.#options.random.id() }]
      const write = ([files]: readonly string[]): Promise<void> => writeArchive(files!, output, signal)
      await this.#holdHere(volumes, isWritten ? maxPauseMs : 0, write, signal)
      return
    }
    await this.#withScratch((scratch) =>
      this.#localCopiesIn(scratch, false).during({ volumes: [source], maxPauseMs }, signal, (moment) =>
        writeArchive(moment.directories[0]!, output, signal),
      ),
    )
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
    return this.#withScratch(async (scratch) => {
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
        const pause = (): Promise<number> =>
          this.pauseGate.pause(names, () => this.#whileStill(volumes, maxPauseMs, copy))
        moment.pauseMs = await this.#mutex.run(
          names.map((name) => `hold/${name}`),
          pause,
        )
      })
      await work(moment)
    })
  }

  async localCopies(): Promise<LocalCopies> {
    return (await this.#disk()).localCopies
  }

  /** @throws {CodedError} VOLUME_MISSING; CONFLICT if the volume is no plain directory */
  directoryOf(volume: RequiredVolume): Promise<string> {
    return this.#catalog.directoryOf(volume)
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
    return this.#withCopies(copy.id, async (copies) => {
      if (await copies.has(copy)) return
      await this.#withScratch((scratch, disk) => {
        const write = async (sparing: AbortSignal): Promise<void> => copies.adopt(copy, await fill(scratch, sparing))
        return withDiskReserve(disk.scratch, this.#options.clock, signal, write, restoreReserveBytes)
      })
    })
  }

  /**
   * The room for a new copy, if that may be too little; otherwise undefined. Local copies make room first.
   * @param replaced the volume whose data may be deleted for it
   */
  async scarceRoom(
    copy: FilledCopy,
    sizeBytes: number,
    replaced: RequiredVolume | undefined,
    signal: AbortSignal,
  ): Promise<Room | undefined> {
    const { scratch, localCopies } = await this.#disk()
    const fits = async (): Promise<boolean> => sizeBytes <= (await restoreRoomBytes(scratch))
    if ((await fits()) || (await this.#withCopies(copy.id, (copies) => copies.has(copy)))) return undefined
    await localCopies.trim([])
    if (await fits()) return undefined
    const room = { directory: scratch, besideBytes: await restoreRoomBytes(scratch) }
    if (!replaced || (await this.absence(replaced))) return room
    const directory = await this.directoryOf(replaced)
    if ((await stat(directory)).dev !== (await stat(scratch)).dev) return room
    return { ...room, inPlaceBytes: await restoreRoomBytes(scratch, (await measureTree(directory, signal)).diskBytes) }
  }

  /** Deletes the volume's folder, if the node has that data. The volume then counts as missing, so no task starts on it. */
  deleteData(volume: RequiredVolume): Promise<void> {
    return this.#withScratch((scratch) =>
      this.#mutex.run([`hold/${volume.name}`, 'catalog'], async () => {
        if (await this.absence(volume)) return
        await this.#containers.requireUnwritten([volume.name])
        await rename(await this.directoryOf(volume), join(scratch, 'data'))
      }),
    ).then(async () => syncDisk((await this.#disk()).scratch)) // some file systems free the space only then
  }

  /** See `HostFolders.download`. */
  fillFolder(...given: Parameters<HostFolders['download']>): Promise<string> {
    return this.#withCopies(given[0].id, async () => (await this.#disk()).folders.download(...given))
  }

  anonymous(signal: AbortSignal): Promise<readonly AnonymousVolume[]> {
    return this.#catalog.anonymous(signal)
  }

  /** Calls `work` with an empty folder on the volumes' disk, and deletes it afterwards. */
  withFolder<T>(work: (directory: string) => Promise<T>): Promise<T> {
    return this.#withScratch(work)
  }

  /** The path of a lasting folder on the volumes' disk. */
  async ownFolder(name: string): Promise<string> {
    return join((await this.#disk()).scratch, '..', name)
  }

  /**
   * Replaces the volume's data with a tar stream, once the whole stream is on the disk.
   * @param lost the lineage of a lost volume that this one replaces
   * @param isFill refuses to replace any data
   * @returns the name under which the previous data is kept; empty if there was none
   */
  async restore(
    { name, stamp }: RequiredVolume,
    {
      labels,
      lost,
      isFill,
    }: { readonly labels: Labels; readonly lost: Lineage | undefined; readonly isFill?: boolean },
    input: Readable,
    signal: AbortSignal,
  ): Promise<string> {
    const { clock, random } = this.#options
    await this.#containers.requireUnwritten([name])
    return this.#withScratch(async (scratch, disk) => {
      const files = join(scratch, 'data')
      await mkdir(files, { mode: 0o755 })
      await withDiskReserve(disk.scratch, clock, signal, (sparing) => readArchive(files, input, sparing))
      await syncDisk(files)
      const keepAs = keptName(name, 'replaced', formatTime(clock.wallMs()))
      const install = async (): Promise<boolean> => {
        if (isFill && (await this.#catalog.hasData(name)))
          throw new CodedError(
            'CONFLICT',
            `the volume ${name} has data already, and stays as it is: repeat the command`,
          )
        const replaces = [lost, await this.#catalog.update(name, (own) => own)].filter((one) => one !== undefined)
        const branch = random.id()
        const branching = { branch, stamp: stamp || branch, replaces, history: '', stillAt: this.#now() }
        return this.#catalog.install(name, unpacked(name, branching), files, labels, keepAs)
      }
      return (await this.#mutex.run(`hold/${name}`, () => this.#mutex.run('catalog', install))) ? keepAs : ''
    })
  }

  /**
   * Writes the files of a tar stream into the volume, while its containers are paused. The files that they replace are in a volume of their
   * own before the first one changes.
   * @returns the name of that volume; empty if no file was replaced
   */
  edit(volume: RequiredVolume, input: Readable, signal: AbortSignal): Promise<string> {
    const { name } = volume
    const { clock, random } = this.#options
    return this.#withScratch(async (scratch, disk) => {
      const [edits, replaced] = [join(scratch, 'edits'), join(scratch, 'replaced')]
      for (const folder of [edits, replaced]) await mkdir(folder, { mode: 0o755 })
      await withDiskReserve(disk.scratch, clock, signal, (sparing) => readArchive(edits, input, sparing))
      const paths = await editedPaths(edits)
      const paused = (work: () => Promise<void>): Promise<number> =>
        this.pauseGate.pause([name], () => this.#whileStill([volume], EDIT_PAUSE_MS, work))
      return this.#mutex.run(`hold/${name}`, async () => {
        const directory = await this.directoryOf(volume)
        await paused(() => keepReplaced(directory, paths, replaced))
        const keptAs = (await isEmpty(replaced)) ? '' : keptName(name, 'replaced', this.#now())
        const keep = (): Promise<boolean> =>
          this.#catalog.install(keptAs, firstLineage(keptAs, random.id()), replaced, {}, `${keptAs}-earlier`)
        if (keptAs) await this.#mutex.run('catalog', keep)
        await paused(() => writeEdits(directory, paths, edits))
        await syncDisk(directory)
        return keptAs
      })
    })
  }

  /**
   * Records in the volume's lineage that a copy is taken, and returns the lineage for that copy. Call this before containers are paused.
   */
  async #capture(
    name: string,
    { holders, history }: { readonly holders: Lineage['holders'] | undefined; readonly history: string | undefined },
    untilMs: number,
  ): Promise<Lineage | undefined> {
    const isWritten = await this.#containers.isWritten(name)
    let copy: Lineage | undefined
    const stored = await this.#catalog.update(name, (lineage) => {
      const given = { name, holders: holders ?? lineage.holders, history: history ?? lineage.history }
      const both = captured(lineage, { ...given, stillAt: formatTime(untilMs) }, isWritten)
      copy = both.copy
      return both.own
    })
    return stored && copy
  }

  #now(): string {
    return formatTime(this.#options.clock.wallMs())
  }

  #holdHere(
    volumes: readonly SourceVolume[],
    maxPauseMs: number,
    whileHeld: (folders: readonly string[]) => Promise<unknown>,
    signal: AbortSignal,
  ): Promise<number> {
    const read = (): Promise<unknown> => whileHeld(volumes.map(({ id }) => this.#held.get(id)!.files))
    return this.hold({ kind: 'hold', volumes, maxPauseMs }, read, signal, false)
  }

  #localCopiesIn(root: string, hasReflinks: boolean): LocalCopies {
    const source: LocalCopiesOptions['source'] = {
      send: (command, receiver, signal) => this.send(command, receiver, signal),
      hold: (volumes, maxPauseMs, whileHeld, signal) => this.#holdHere(volumes, maxPauseMs, whileHeld, signal),
      directoryOf: (volume) => this.#catalog.directoryOf(volume),
    }
    return new LocalCopies({ ...this.#options, root, hasReflinks, source })
  }

  /** Deletes local copies in the background, since that can take long. */
  #trimLocalCopies(trim: (localCopies: LocalCopies) => Promise<void>): void {
    this.#scope.spawn('trim', async () => {
      await this.#opened
        ?.then(({ localCopies }) => trim(localCopies))
        .catch((error: unknown) =>
          this.#options.log.warn({ err: errorMessage(error) }, 'could not delete a local copy'),
        )
    })
  }

  async #whileStill(
    volumes: readonly RequiredVolume[],
    maxPauseMs: number,
    work: (signal: AbortSignal) => Promise<unknown>,
  ): Promise<number> {
    const pausedFile = await this.#runFile(PAUSED_PREFIX)
    const names = volumes.map(({ name }) => name)
    const { pauseGuard, log } = this.#options
    const dismiss = pauseGuard && maxPauseMs > 0 ? guardPause(pauseGuard, pausedFile, maxPauseMs, log) : undefined
    try {
      return await this.#containers.whileStill(names, maxPauseMs, pausedFile, work)
    } finally {
      dismiss?.()
      this.#resume(pausedFile) // tries again if the engine did not answer when the pause ended
    }
  }

  #resume(pausedFile: string): void {
    const parts = { ...this.#options, containers: this.#containers }
    this.#scope.spawn('resume', (signal) => resumeListed(parts, pausedFile, signal))
  }

  async #runFile(prefix: string): Promise<string> {
    const { runDirectory, random } = this.#options
    await mkdir(runDirectory, { recursive: true, mode: 0o700 })
    return join(runDirectory, `${prefix}${random.id()}`)
  }

  async #withScratch<T>(work: (directory: string, disk: Disk) => Promise<T>): Promise<T> {
    const disk = await this.#disk()
    const directory = join(disk.scratch, this.#options.random.id())
    await mkdir(directory, { recursive: true, mode: 0o700 })
    try {
      return await work(directory, disk)
    } finally {
      await removeTree(directory)
    }
  }

  #withCopies<T>(id: string, work: (copies: CopyStore) => Promise<T>): Promise<T> {
    return this.#mutex
      .run(`copies/${id}`, async () => work((await this.#disk()).copies))
      .catch((error: unknown) => {
        // A move or a restore matters more than a quick next backup, and is tried again.
        if (errorCode(error) === 'VOLUME_DISK_FULL') this.#trimLocalCopies((localCopies) => localCopies.trim([]))
        throw error
      })
  }

  #disk(): Promise<Disk> {
    this.#opened ??= openDisk(this.#options, (root, hasReflinks) => this.#localCopiesIn(root, hasReflinks)).catch(
      (error: unknown) => {
        this.#opened = undefined
        throw error
      },
    )
    return this.#opened
  }
}

async function openDisk(
  { engine, clock, random }: EngineVolumesOptions,
  localCopiesIn: (root: string, hasReflinks: boolean) => LocalCopies,
): Promise<Disk> {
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
