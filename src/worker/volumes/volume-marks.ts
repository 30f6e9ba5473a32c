// Stores a volume's stamp (a random id of its data) and lineage. The files are beside the volume's directory, where containers do not see
// them and the engine deletes them with the volume.

import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { branchedOff, changed, firstLineage, type Lineage } from '../../api/volumes/lineage.ts'
import { KeyedMutex } from '../../lib/async/keyed-mutex.ts'
import { checked } from '../../lib/encoding/checksum.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import { setAside } from '../../lib/files/set-aside.ts'
import type { Random } from '../../lib/random.ts'
import { type Clock, formatTime, parseTime } from '../../lib/time/clock.ts'
import { CLOCKS_DIFFER_MS } from '../../lib/time/steady-time.ts'
import { hasChangedSince, lastChangeSince, textIn } from './directories.ts'
import { readLineage, writeLineage } from './lineage-file.ts'

export interface MarkedVolume {
  /** the volume's name; for a kept volume (one that holds replaced data), the name of the original volume */
  readonly name: string
  readonly directory: string
  readonly isKept: boolean
}

export class VolumeMarks {
  readonly #random: Random
  readonly #clock: Clock
  readonly #mutex = new KeyedMutex()

  constructor(random: Random, clock: Clock) {
    this.#clock = clock
    this.#random = random
  }

  /** The volume's stamp; empty if it has none. If the stamp's file is lost or damaged, the stamp is taken from an intact lineage file. */
  async stampOf(directory: string): Promise<string> {
    const [stored, text] = await Promise.all([textIn(stampFile(directory)), textIn(lineageFile(directory))])
    if (checked(text).kind !== 'intact') return stored
    const { stamp = stored } = JSON.parse(text) as { readonly stamp?: string }
    return isDamagedStamp(stored, stamp) ? stamp : stored
  }

  /** Reads the volume's lineage, and first gives the volume a stamp if it has none. undefined if that fails, for example on a full disk. */
  read(volume: MarkedVolume): Promise<Lineage | undefined> {
    return this.update(volume, (lineage) => lineage)
  }

  /**
   * Changes the volume's lineage, and stores it.
   * @param change computes the new lineage; it may be called twice, and then the second result counts
   * @returns the new lineage; undefined if it could not be stored
   */
  update(
    { name, directory, isKept }: MarkedVolume,
    change: (lineage: Lineage) => Lineage | Promise<Lineage>,
  ): Promise<Lineage | undefined> {
    return this.#mutex.run(directory, async () => {
      const stamp = await this.#stamp(directory)
      if (stamp === '') return undefined
      const stored = await readLineage(lineageFile(directory))
      if (!stored) await setAside([lineageFile(directory)], this.#clock.wallMs()).catch(() => {}) // the disk may be full
      const before = stored?.stamp === stamp ? stored : firstLineage(name, stamp)
      let after = await change(before)
      if (isKept && after.state > before.state) after = await change(branchedOff(before))
      return after === before || (await writeLineage(lineageFile(directory), after)) ? after : undefined
    })
  }

  /**
   * Looks for files that have changed since the volume was last copied, and records a change in the lineage. This finds writes that came
   * from outside any task. Call it before deciding that other data contains all writes of this volume.
   */
  settle(volume: MarkedVolume, stillAt: string): Promise<Lineage | undefined> {
    return this.update(volume, async (lineage) => {
      if (lineage.stillAt === '') return lineage
      const sinceMs = parseTime(lineage.stillAt)
      // If the lineage's `stillAt` is in the future, no file can be newer than it, so assume that the volume has changed.
      const isChanged =
        sinceMs > parseTime(stillAt) + CLOCKS_DIFFER_MS || (await hasChangedSince(volume.directory, sinceMs))
      return isChanged ? { ...changed(lineage), stillAt } : lineage
    })
  }

  /**
   * Updates the lineage's `writtenAt` from the times of the volume's files. Only these times show when a writer stopped, for example in a
   * power cut. A user needs that time to choose between two volumes.
   */
  async noteLastWrite(volume: MarkedVolume, lineage: Lineage, signal?: AbortSignal): Promise<Lineage | undefined> {
    const lastMs = await lastChangeSince(volume.directory, parseTime(lineage.writtenAt) || 0, signal)
    if (lastMs === undefined || lastMs > this.#clock.wallMs() + CLOCKS_DIFFER_MS) return lineage
    const writtenAt = formatTime(Math.ceil(lastMs))
    return this.update(volume, (own) => (own.writtenAt < writtenAt ? { ...own, writtenAt } : own))
  }

  /** Stores a lineage and its stamp. The lineage is written first, because it takes effect only once the stamp's file matches it. */
  write(directory: string, lineage: Lineage): Promise<void> {
    return this.#mutex.run(directory, async () => {
      await writeLineage(lineageFile(directory), lineage)
      if ((await textIn(stampFile(directory))) !== lineage.stamp)
        await writeFileDurably(stampFile(directory), lineage.stamp, 0o600)
    })
  }

  /** Deletes the lineage and the stamp. The lineage goes first, because `stampOf` would otherwise restore the stamp from it. */
  clear(directory: string): Promise<void> {
    return this.#mutex.run(directory, async () => {
      for (const file of [lineageFile(directory), stampFile(directory)]) await rm(file, { force: true })
    })
  }

  async #stamp(directory: string): Promise<string> {
    const known = await this.stampOf(directory)
    if (known && known === (await textIn(stampFile(directory)))) return known
    const stamp = known || this.#random.id()
    return writeFileDurably(stampFile(directory), stamp, 0o600).then(
      () => stamp,
      () => known,
    )
  }
}

/** Whether `stored` is a damaged form of `stamp`, and not another stamp. Stamps are random, so two of them agree in few positions. */
function isDamagedStamp(stored: string, stamp: string): boolean {
  const agreeing = Array.from(stamp).filter((letter, at) => stored[at] === letter).length
  return stamp.startsWith(stored) || agreeing > stamp.length / 2 || !/^[\w-]+$/.test(stored)
}

function stampFile(directory: string): string {
  return join(dirname(directory), 'swarmd-stamp')
}

function lineageFile(directory: string): string {
  return join(dirname(directory), 'swarmd-lineage')
}
