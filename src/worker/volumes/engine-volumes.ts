// The volumes of a real Docker Engine. Copies lie in the engine's data directory, so that a copy becomes a volume by a rename.

import { constants, existsSync } from 'node:fs'
import { copyFile, mkdir, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { dataMounts } from '../../api/data-mounts.ts'
import type { Task } from '../../api/objects.ts'
import type { Labels } from '../../api/spec.ts'
import { type Changes, type Command, type Inventory, keptName, type SourceVolume } from '../../api/volumes/commands.ts'
import type { CopySettings } from '../../api/volumes/labels.ts'
import { captured, granted, type Lineage, unpacked } from '../../api/volumes/lineage.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { duplexPair } from '../../lib/net/duplex-pair.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import type { EngineClient } from '../docker/engine-client.ts'
import { readArchive, writeArchive } from './archive.ts'
import { BLOCKS_FORMAT } from './blocks/frames.ts'
import { sendFiles } from './blocks/send-files.ts'
import { ChangedFiles, markTime } from './changed-files.ts'
import { CopyStore } from './copy-store.ts'
import { namesIn, removeTree, syncDisk, withDiskReserve } from './directories.ts'
import { KeyedMutex } from './keyed-mutex.ts'
import { type Absence, lineageAfter, type NodeVolumes, type Receiver, type Sender } from './node-volumes.ts'
import { guardPause, type PauseGuard, resumeListed } from './pause-guard.ts'
import { PauseReaders } from './pause-readers.ts'
import { runProgram } from './program.ts'
import { rsyncVersion } from './rsync.ts'
import { VolumeCatalog } from './volume-catalog.ts'
import { VolumeContainers } from './volume-containers.ts'
import { VolumeMarks } from './volume-marks.ts'
import { VolumeReport } from './volume-report.ts'

export interface EngineVolumesOptions {
  readonly engine: EngineClient
  /** a directory for small files that have to be written even when the disk is full */
  readonly runDirectory: string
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
  /** a directory for snapshots, buffered patches and unpacked archives; it is emptied when swarmd starts */
  readonly scratch: string
  readonly hasReflinks: boolean
}

/** swarmd's directory within the engine's data directory. The number is the version of its layout. */
const DIRECTORY = 'swarmd-volumes/1'
const PAUSED_PREFIX = 'paused-'

export class EngineVolumes implements NodeVolumes {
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
    const containers = new VolumeContainers(options)
    const parts = { ...options, containers, marks: new VolumeMarks(options.random, options.clock) }
    this.#containers = containers
    this.#catalog = new VolumeCatalog({ ...parts, root: async () => (await this.#disk()).volumes })
    this.#report = new VolumeReport(parts)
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
    for (const { name } of dataMounts(task).filter(({ writes, storage }) => writes && storage === 'plain'))
      await this.#catalog.update(name, (lineage) => granted(lineage, task, this.#now()))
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
    const space = disk && (await statfs(disk.scratch))
    return {
      volumes,
      copies: (await disk?.copies.list()) ?? [],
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
        const clones = hasReflinks && maxPauseMs > 0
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
          const pauseMs = await this.#whileStill(volumes, maxPauseMs, clones ? clone : read)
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

  seal(command: Command<'seal'>): Promise<void> {
    return this.#withCopies(command.id, (copies) => copies.seal(command))
  }

  install(command: Command<'install'>): Promise<Lineage | undefined> {
    const { volume, generation, labels, keepAs } = command
    return this.#withCopies(volume.id, async (copies) => {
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

  remove({ name }: Command<'remove'>): Promise<void> {
    return this.#mutex.run('catalog', () => this.#catalog.remove(name))
  }

  drop(command: Command<'drop'>): Promise<void> {
    return this.#withCopies(command.id, (copies) => copies.drop(command))
  }

  /** Writes a snapshot of the volume as a tar stream. A slow reader does not lengthen the pause of containers. */
  async backUp(
    source: RequiredVolume,
    settings: Pick<CopySettings, 'hook' | 'maxPauseMs'>,
    output: Writable,
    signal: AbortSignal,
  ): Promise<void> {
    const volume = { ...source, id: this.#options.random.id() }
    const hold = (maxPauseMs: number, work: () => Promise<void>): Promise<number> =>
      this.hold({ kind: 'hold', volumes: [volume], maxPauseMs }, work, signal, false)
    const isWritten = await this.#containers.isWritten(volume.name)
    if (settings.hook) await this.hook({ kind: 'hook', name: volume.name, command: settings.hook }, signal)
    if (!isWritten || (await this.#disk()).hasReflinks) {
      await hold(isWritten ? settings.maxPauseMs : 0, () =>
        writeArchive(this.#held.get(volume.id)!.files, output, signal),
      )
      return
    }
    await this.#withScratch(async (scratch) => {
      const copies = new CopyStore(scratch, this.#options.clock, this.#options.random)
      const scope = new Scope(signal)
      try {
        await this.#copyHere(volume, copies, true, scope)
        await hold(settings.maxPauseMs, () => this.#copyHere(volume, copies, false, scope))
      } finally {
        await scope.close()
      }
      await writeArchive(copies.filesOf(volume.id, 'incoming'), output, signal)
    })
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

  async #copyHere(volume: SourceVolume, copies: CopyStore, isLive: boolean, scope: Scope): Promise<void> {
    const [near, far] = duplexPair()
    const changesSince = (sinceMs: number): Promise<Changes> =>
      new Promise((onChanges, reject) => {
        scope.signal.throwIfAborted()
        scope.spawn('send', async (signal) => {
          await this.send({ kind: 'send', volume, sinceMs }, { bytes: far, onChanges }, signal).catch(reject)
          far.end()
        })
      })
    const sender: Sender = { bytes: near, changesSince, onProgress: () => {} }
    scope.spawn('receive', (signal) => copies.receive({ kind: 'receive', volume, keep: 0, isLive }, sender, signal))
    await scope.wait()
    scope.signal.throwIfAborted()
  }

  async #whileStill(
    volumes: readonly SourceVolume[],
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
    return this.#mutex.run(`copies/${id}`, async () => work((await this.#disk()).copies))
  }

  #disk(): Promise<Disk> {
    this.#opened ??= openDisk(this.#options).catch((error: unknown) => {
      this.#opened = undefined
      throw error
    })
    return this.#opened
  }
}

async function openDisk({ engine, clock, random }: EngineVolumesOptions): Promise<Disk> {
  const { DockerRootDir: root }: { DockerRootDir: string } = await engine.docker().info()
  const volumes = join(root, 'volumes')
  if (!existsSync(volumes)) throw new CodedError('CONFLICT', `swarmd cannot read the engine's directory ${volumes}`)
  const scratch = join(root, DIRECTORY, 'scratch')
  await removeTree(scratch)
  await mkdir(scratch, { recursive: true, mode: 0o700 })
  const hasReflinks = (await stat(volumes)).dev === (await stat(scratch)).dev && (await canClone(scratch))
  return { volumes, copies: new CopyStore(join(root, DIRECTORY, 'copies'), clock, random), scratch, hasReflinks }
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
