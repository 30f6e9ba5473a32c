// Freezes volumes and sends their files. The files of a frozen volume do not change, so a reader gets all of them as they were at one
// moment. A copy of files from different moments could be one that no database opens. On the wire, the command to freeze is `hold`.

import { stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Command, SourceVolume } from '../../api/volumes/commands.ts'
import { captured, type Lineage } from '../../api/volumes/lineage.ts'
import { runProgram } from '../../lib/process/program.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { BLOCKS_FORMAT } from './blocks/frames.ts'
import { sendFiles } from './blocks/send-files.ts'
import { ChangedFiles, markTime, type Scan } from './changed-files.ts'
import { withDiskReserve } from './directories.ts'
import { SINGLE_FILE } from './host-folders.ts'
import { LocalCopies, type LocalCopiesOptions } from './local-copies.ts'
import { newRunFile } from './new-run-file.ts'
import type { Receiver } from './node-volumes.ts'
import { PauseReaders } from './pause-readers.ts'
import type { VolumeCatalog } from './volume-catalog.ts'
import type { VolumeContainers } from './volume-containers.ts'
import type { VolumeDisk } from './volume-disk.ts'
import type { VolumeLocks } from './volume-locks.ts'
import type { WriterPauses } from './writer-pauses.ts'

export interface VolumeFreezerOptions {
  readonly catalog: Pick<VolumeCatalog, 'directoryOf' | 'update'>
  readonly containers: Pick<VolumeContainers, 'isWritten' | 'requireUnwritten' | 'runHook'>
  readonly pauses: Pick<WriterPauses, 'whilePaused' | 'whileUnwritten'>
  readonly disk: Pick<VolumeDisk, 'open' | 'withScratch'>
  readonly locks: Pick<VolumeLocks, 'volumes'>
  readonly runDirectory: string
  readonly clock: Clock
  readonly random: Random
}

interface Frozen {
  /** path of the files, which do not change while the volume is frozen */
  readonly files: string
  readonly untilMs: number
  readonly lineage?: Lineage | undefined
  /** tells when the pause may end; set only if containers stay paused until `send` has read the files, or has begun with their clones */
  readonly readers?: PauseReaders | undefined
}

export class VolumeFreezer {
  readonly #options: VolumeFreezerOptions
  /** the volumes that are frozen now, by id */
  readonly #frozen = new Map<string, Frozen>()
  readonly #changedFiles = new ChangedFiles()

  constructor(options: VolumeFreezerOptions) {
    this.#options = options
  }

  /** Runs the user's command that prepares a volume for a copy, in a container that writes to the volume. */
  hook({ name, command }: Command<'hook'>, signal: AbortSignal): Promise<void> {
    // Takes the same lock as `freeze`, because a paused container cannot run a command.
    return this.#options.locks.volumes([name], () => this.#options.containers.runHook(name, command, signal))
  }

  /**
   * Freezes the volumes until `whileFrozen` resolves, and returns the length of the pause in milliseconds. With reflinks, the writers are
   * paused only while the files are cloned. Without, they stay paused until `send` has read all volumes.
   */
  freeze(
    { volumes, maxPauseMs, holders, history, keepsLineages, isJoint }: Command<'hold'>,
    whileFrozen: () => Promise<unknown>,
    signal: AbortSignal,
    beforePause?: () => Promise<unknown>,
  ): Promise<number> {
    const names = volumes.map(({ name }) => name)
    return this.#options.locks.volumes(names, () =>
      this.#options.disk.withScratch(async (scratch, { hasReflinks }) => {
        const directories = await Promise.all(volumes.map((volume) => this.#options.catalog.directoryOf(volume)))
        const untilMs = await markTime(directories[0]!, this.#options.clock)
        const clones = hasReflinks && maxPauseMs > 0 && !volumes.some(({ name }) => isFolder(name))
        const files = directories.map((directory, at) => (clones ? join(scratch, String(at)) : directory))
        const clone = async (paused: AbortSignal): Promise<void> => {
          for (const [at, directory] of directories.entries()) {
            await runProgram('cp', ['-a', '--reflink=always', '--', directory, files[at]!], { signal: paused })
          }
        }
        const readers =
          maxPauseMs > 0 && (!clones || isJoint) ? new PauseReaders(volumes.map(({ id }) => id)) : undefined
        await beforePause?.()
        signal.throwIfAborted()
        try {
          for (const [at, { id, name }] of volumes.entries()) {
            const lineage = keepsLineages ? undefined : await this.#capture(name, { holders, history }, untilMs)
            this.#frozen.set(id, { files: files[at]!, untilMs, lineage, readers })
          }
          let released: Promise<unknown> | undefined
          const read = (): Promise<unknown> => {
            released = whileFrozen()
            return readers ? Promise.race([released, readers.finished]) : released
          }
          const { pauses } = this.#options
          const work = async (paused: AbortSignal): Promise<void> => {
            if (clones) await clone(paused)
            if (!clones || isJoint) await read()
          }
          const pauseMs = await (maxPauseMs > 0
            ? pauses.whilePaused(volumes, maxPauseMs, work)
            : pauses.whileUnwritten(volumes, work))
          await (released ?? whileFrozen())
          // Check that the volumes still exist: one that was removed meanwhile was copied only in part.
          for (const volume of volumes) await this.#options.catalog.directoryOf(volume)
          return pauseMs
        } finally {
          for (const { id } of volumes) this.#frozen.delete(id)
        }
      }),
    )
  }

  /** Sends the frozen files if the volume is frozen, and otherwise the files that its containers are using. */
  async send(
    { volume, sinceMs, isMove, fileName }: Command<'send'>,
    receiver: Receiver,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, random } = this.#options
    // Refuse a move now if a container outside any task writes to the volume. Otherwise the move would stop the tasks, and only then fail.
    if (isMove) await this.#options.containers.requireUnwritten([volume.name], 'except by tasks')
    const directory = await this.#options.catalog.directoryOf(volume)
    const frozen = this.#frozen.get(volume.id)
    const { files, untilMs, lineage, readers }: Frozen = frozen ?? {
      files: directory,
      untilMs: await markTime(directory, clock),
    }
    const reads = files !== directory ? 'clone' : frozen ? 'still' : 'live'
    if (reads === 'clone') readers?.begin(volume.id)()
    const waiting = reads === 'clone' ? undefined : readers
    const onRead = waiting?.begin(volume.id) ?? (() => {})
    const spoolFile = waiting && join((await this.#options.disk.open()).scratch, random.id())
    const sendFrom = async (from: string, { paths, largeFiles }: Omit<Scan, 'inodes'>): Promise<void> => {
      const offer = largeFiles.length > 0 && { blocksFormat: BLOCKS_FORMAT }
      receiver.onChanges({ paths, seesRenames: true, ...offer, untilMs, lineage })
      const configFile = await newRunFile(this.#options, 'rsync-')
      await sendFiles({ directory: from, largeFiles, configFile, spoolFile, onRead }, receiver.bytes, signal)
    }
    if (!(await stat(directory)).isFile())
      return this.#changedFiles.during({ directory, sinceMs, untilMs, reads }, signal, (scan) => sendFrom(files, scan))
    // rsync's root must be a folder, and that of a single file has other files, which the receiver must not be able to ask for.
    await this.#options.disk.withScratch(async (scratch) => {
      const args = ['-a', '--reflink=auto', '--', directory, join(scratch, basename(fileName ?? SINGLE_FILE))]
      await withDiskReserve(scratch, clock, signal, (sparing) => runProgram('cp', args, { signal: sparing }))
      await sendFrom(scratch, { paths: undefined, largeFiles: [] })
    })
  }

  /** Freezes volumes for a reader on this node. `whileFrozen` gets the folders with the frozen files. */
  freezeLocally(
    volumes: readonly SourceVolume[],
    maxPauseMs: number,
    whileFrozen: (folders: readonly string[]) => Promise<unknown>,
    signal: AbortSignal,
  ): Promise<number> {
    const read = (): Promise<unknown> => whileFrozen(volumes.map(({ id }) => this.#frozen.get(id)!.files))
    return this.freeze({ kind: 'hold', volumes, maxPauseMs, keepsLineages: true }, read, signal)
  }

  /** Local copies in `root`, which take their files from this freezer. */
  localCopiesIn(root: string, hasReflinks: boolean): LocalCopies {
    const source: LocalCopiesOptions['source'] = {
      send: (command, receiver, signal) => this.send(command, receiver, signal),
      freeze: (volumes, maxPauseMs, whileFrozen, signal) =>
        this.freezeLocally(volumes, maxPauseMs, whileFrozen, signal),
      directoryOf: (volume) => this.#options.catalog.directoryOf(volume),
    }
    return new LocalCopies({ ...this.#options, root, hasReflinks, source })
  }

  /**
   * Records in the volume's lineage that a copy is taken, and returns the lineage for that copy. Call this before containers are paused,
   * so that the write to the disk does not lengthen the pause.
   */
  async #capture(
    name: string,
    { holders, history }: { readonly holders: Lineage['holders'] | undefined; readonly history: string | undefined },
    untilMs: number,
  ): Promise<Lineage | undefined> {
    const isWritten = await this.#options.containers.isWritten(name)
    let copy: Lineage | undefined
    const stored = await this.#options.catalog.update(name, (lineage) => {
      const given = { name, holders: holders ?? lineage.holders, history: history ?? lineage.history }
      const both = captured(lineage, { ...given, stillAt: formatTime(untilMs) }, isWritten)
      copy = both.copy
      return both.own
    })
    return stored && copy
  }
}
