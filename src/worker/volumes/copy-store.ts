// The copies of volumes on a node's disk. Each volume has a directory, with the subdirectory `incoming` for the unfinished copy and a
// numbered one for each complete copy. Each subdirectory holds `data` (the files), `since` (the time up to which the files have all
// changes) and, if the copy is complete, `lineage`. A transfer never touches the newest complete copy: it updates the one before it.

import { existsSync } from 'node:fs'
import { mkdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Command, FoundCopies, Progress } from '../../api/volumes/commands.ts'
import { covers, type Lineage, parseLineage, reusableGenerations } from '../../api/volumes/lineage.ts'
import { checked, withChecksum } from '../../lib/encoding/checksum.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { BlockReceiver } from './blocks/block-receiver.ts'
import { CopyDigests } from './blocks/copy-digests.ts'
import { BLOCKS_FORMAT } from './blocks/frames.ts'
import { isEmpty, removeTree, syncDisk, textIn, withDiskReserve } from './directories.ts'
import { readLineage, writeLineage } from './lineage-file.ts'
import type { Sender } from './node-volumes.ts'
import { markOutdated, type ReceiveOptions, receiveTree } from './rsync.ts'

/** A complete copy whose files do not come from another node. */
export interface FilledCopy {
  readonly id: string
  readonly generation: number
  /** says where the files come from */
  readonly origin: string
  readonly lineage?: Lineage | undefined
}

export class CopyStore {
  readonly #root: string
  readonly #clock: Clock
  readonly #random: Random

  constructor(root: string, clock: Clock, random: Random) {
    this.#root = root
    this.#clock = clock
    this.#random = random
  }

  async list(): Promise<readonly FoundCopies[]> {
    const found: FoundCopies[] = []
    for (const id of (await namesIn(this.#root)).filter(isId)) {
      const lineages = await this.#lineages(id)
      const detailsOf = async ([generation, lineage]: readonly [number, Lineage | undefined]) => {
        const [, sinceMs] = await readSince(join(this.#directory(id), String(generation), 'since'))
        return { takenAt: Number(sinceMs) > 0 ? formatTime(Number(sinceMs)) : '', lineage }
      }
      found.push({ id, generations: [...lineages.keys()], details: await Promise.all([...lineages].map(detailsOf)) })
    }
    return found
  }

  lineageOf(id: string, generation: number): Promise<Lineage | undefined> {
    return readLineage(join(this.#directory(id), String(generation), 'lineage'))
  }

  /** The directory with the files of a copy. */
  filesOf(id: string, generation: number | 'incoming'): string {
    return join(this.#directory(id), String(generation), 'data')
  }

  /** @param place a directory outside the store, which stands for `incoming` */
  async receive(
    command: Command<'receive'> & Pick<ReceiveOptions, 'hasHostWriters'>,
    sender: Sender,
    signal: AbortSignal,
    place?: string,
  ): Promise<void> {
    const { volume, keep, isLive, pauses, hasHostWriters } = command
    const incoming = place ?? (await this.#prepare(volume.id, keep))
    const files = join(incoming, 'data')
    const sinceFile = join(incoming, 'since')
    const [stamp, since, mark] = await readSince(sinceFile)
    // A stored copy of an early version may have missed a renamed folder, and lacks the mark `exact`. All of its files are then
    // compared, but only in a pass during which the volume's tasks keep running.
    let isExact = mark === 'exact'
    let sinceMs = stamp === volume.stamp && (isExact || !isLive) ? Number(since) || 0 : 0
    for (const name of ['lineage', 'origin']) await rm(join(incoming, name), { force: true })
    // Clear `since` until the disk is synced again: after a power cut, a file may have its final size and time but not its content.
    await writeFileDurably(sinceFile, '', 0o600)
    const sync = new EarlySync(incoming)
    const onProgress = (progress: Progress): void => {
      if (!pauses) sync.onWritten(progress.bytes)
      sender.onProgress(progress)
    }
    try {
      const digests = new CopyDigests(this.#random)
      if (pauses && sinceMs > 0) await digests.anticipate(files, sinceMs, signal)
      const copied = [...(await this.#lineages(volume.id)).values()].filter((one) => one !== undefined)
      const { paths, blocksFormat, untilMs, lineage } = await sender.changesSince(sinceMs, copied)
      if (paths) await markOutdated(files, paths)
      const options = { comparesAll: !paths, isLive, hasHostWriters, onProgress }
      const lastCopy = isLive ? this.filesOf(volume.id, keep) : undefined
      const ofBlocks = { directory: files, lastCopy, digests, attributesFile: join(incoming, 'attributes') }
      await withDiskReserve(place ?? this.#root, this.#clock, signal, (sparing) =>
        blocksFormat === BLOCKS_FORMAT
          ? new BlockReceiver(sender.bytes, { ...options, ...ofBlocks, signal: sparing }).run()
          : receiveTree(files, sender.bytes, { ...options, signal: sparing }),
      )
      isExact ||= !paths
      sinceMs = untilMs
      const own = parseLineage(lineage)
      if (own && !(await writeLineage(join(incoming, 'lineage'), own)))
        throw new CodedError('VOLUME_DISK_FULL', `not enough disk space in ${this.#root}`)
    } catch (error) {
      if (errorCode(error) === 'VOLUME_DISK_FULL') {
        sinceMs = 0
        await removeTree(files)
      }
      throw error
    } finally {
      await sync.finish()
      await writeFileDurably(sinceFile, withChecksum(`${volume.stamp} ${sinceMs} ${isExact ? 'exact' : ''} `), 0o600)
    }
  }

  /** Whether the copy exists already. @throws {CodedError} CONFLICT if its generation has other data */
  async has({ id, generation, origin }: FilledCopy): Promise<boolean> {
    if (!Number.isSafeInteger(generation)) throw new CodedError('MALFORMED', 'invalid generation of a copy')
    if (!existsSync(this.filesOf(id, generation))) return false
    if ((await textIn(join(this.#directory(id), String(generation), 'origin'))) === origin) return true
    throw new CodedError('CONFLICT', 'another copy of the volume is in the way: repeat the command')
  }

  /** Makes the folder `files` a complete copy, by a rename. */
  async adopt({ id, generation, origin, lineage }: FilledCopy, files: string): Promise<void> {
    const directory = join(this.#directory(id), String(generation))
    await removeTree(directory) // what an installed copy has left
    await mkdir(directory, { recursive: true, mode: 0o700 })
    await writeFileDurably(join(directory, 'origin'), origin, 0o600)
    const own = parseLineage(lineage)
    if (own && !(await writeLineage(join(directory, 'lineage'), own)))
      throw new CodedError('VOLUME_DISK_FULL', `not enough disk space in ${this.#root}`)
    await syncDisk(files)
    await rename(files, this.filesOf(id, generation))
    await syncDisk(directory)
  }

  async seal({ id, generation }: Command<'seal'>): Promise<void> {
    const directory = this.#directory(id)
    if (!existsSync(join(directory, 'incoming')))
      throw new CodedError('COPY_DROPPED', 'the unfinished copy was deleted meanwhile')
    await rename(join(directory, 'incoming'), join(directory, String(generation)))
    await syncDisk(directory)
  }

  /** The second newest copy, if it has files and the newest has none. */
  async lastBeforeEmpty(id: string): Promise<{ readonly name: string; readonly files: string } | undefined> {
    const [newest, before] = await this.#generations(id)
    if (newest === undefined || before === undefined || !(await isEmpty(this.filesOf(id, newest)))) return undefined
    const [lineage, files] = [await this.lineageOf(id, newest), this.filesOf(id, before)]
    return lineage && !(await isEmpty(files)) ? { name: lineage.name, files } : undefined
  }

  async drop({ id, coveredBy }: Command<'drop'>): Promise<void> {
    const directory = this.#directory(id)
    for (const [generation, lineage] of await this.#lineages(id))
      if (covers(coveredBy, lineage)) await this.#discard(directory, generation)
    if ((await this.#generations(id)).length === 0) await removeTree(directory)
  }

  /**
   * Prepares the directory `incoming` for a transfer, from a copy older than generation `keep` if one can be reused. Generation `keep` and
   * all later ones stay, because the command may come from a leader that does not know the newest generation.
   */
  async #prepare(id: string, keep: number): Promise<string> {
    const directory = this.#directory(id)
    const incoming = join(directory, 'incoming')
    for (const generation of reusableGenerations(await this.#lineages(id), keep)) {
      if (existsSync(incoming)) await this.#discard(directory, generation)
      else await rename(join(directory, String(generation)), incoming)
    }
    await mkdir(join(incoming, 'data'), { recursive: true, mode: 0o700 })
    return incoming
  }

  /** Deletes a copy. It is renamed first, so that a half-deleted copy is never taken for a complete one. */
  async #discard(directory: string, generation: number): Promise<void> {
    const discarded = join(directory, 'discarded')
    await removeTree(discarded)
    await rename(join(directory, String(generation)), discarded)
    await removeTree(discarded)
  }

  /** The complete copies, newest first. Skips a copy that has become a volume, since its directory has no files any more. */
  async #generations(id: string): Promise<readonly number[]> {
    const numbers = (await orIfAbsent(namesIn(this.#directory(id)), [])).map(Number).filter(Number.isInteger)
    return numbers.filter((generation) => existsSync(this.filesOf(id, generation))).sort((a, b) => b - a)
  }

  async #lineages(id: string): Promise<ReadonlyMap<number, Lineage | undefined>> {
    const lineages = new Map<number, Lineage | undefined>()
    for (const generation of await this.#generations(id)) lineages.set(generation, await this.lineageOf(id, generation))
    return lineages
  }

  #directory(id: string): string {
    if (!isId(id)) throw new CodedError('MALFORMED', 'invalid id of a volume')
    return join(this.#root, id)
  }
}

/**
 * Reads the fields of a `since` file. Returns none if the file is damaged, so that the next transfer compares all files: with a wrong time,
 * it would skip changed files.
 */
async function readSince(path: string): Promise<readonly string[]> {
  const text = await textIn(path)
  return checked(text).kind === 'damaged' ? [] : text.split(' ')
}

function isId(text: string): boolean {
  return /^[0-9a-z]{1,64}$/.test(text)
}

const STEP_BYTES = 64 * 1024 * 1024

/**
 * Syncs a copy to the disk while it arrives. Otherwise the kernel would cache gigabytes, and the transfer would have to wait for all of
 * them at its end.
 */
class EarlySync {
  readonly #path: string
  #syncing: Promise<void> | undefined
  #syncedBytes = 0

  constructor(path: string) {
    this.#path = path
  }

  /** @param bytes total bytes transferred so far */
  onWritten(bytes: number): void {
    if (this.#syncing || bytes - this.#syncedBytes < STEP_BYTES) return
    this.#syncedBytes = bytes
    this.#syncing = syncDisk(this.#path).then(() => {
      this.#syncing = undefined
    })
    this.#syncing.catch(() => {}) // `finish` throws it
  }

  /** Resolves when all data is on disk. Also throws the error of an earlier sync, since the kernel reports a failed write only once. */
  async finish(): Promise<void> {
    await this.#syncing
    await syncDisk(this.#path)
  }
}
