// Completes the list of a node's volumes for the leader: brings their lineages up to date, and measures them.

import type { Command, FoundVolume } from '../../api/volumes/commands.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { confirmed } from '../../api/volumes/lineage.ts'
import { runProgram } from '../../lib/process/program.ts'
import { type Clock, formatTime, parseTime, sleep } from '../../lib/time/clock.ts'
import { CLOCKS_DIFFER_MS, SteadyTime } from '../../lib/time/steady-time.ts'
import { bytesChangedSince } from './directories.ts'
import type { CatalogVolume } from './volume-catalog.ts'
import type { VolumeContainers } from './volume-containers.ts'
import type { MarkedVolume, VolumeMarks } from './volume-marks.ts'

/** A file that has changed within this time counts as busy: it will probably change during the next copy too. */
const BUSY_MS = 300_000
/** The time limit for finding recently changed files. It is short, because the leader waits only 15 s for the whole list of volumes. */
const MEASURE_WITHIN_MS = 5_000
/** The wall clock is trusted after this time without a jump. A machine that boots with a past date has usually corrected it by then. */
const CLOCK_TRUSTED_AFTER_MS = 300_000

export interface ReportOptions {
  readonly containers: Pick<VolumeContainers, 'written'>
  readonly marks: VolumeMarks
  readonly clock: Clock
}

export class VolumeReport {
  readonly #options: ReportOptions
  readonly #sizes: VolumeSizes
  readonly #time: SteadyTime

  constructor(options: ReportOptions) {
    this.#options = options
    this.#sizes = new VolumeSizes(options.clock)
    this.#time = new SteadyTime(options.clock)
  }

  async withLineages(found: readonly CatalogVolume[], command: Command<'list'>): Promise<readonly CatalogVolume[]> {
    const { containers, marks, clock } = this.#options
    const { history = '', maxSizeAgeMs } = command
    const written = found.some(({ lineage }) => lineage) ? await containers.written() : new Set<string>()
    const at = formatTime(clock.wallMs())
    const volumes: CatalogVolume[] = []
    for (const volume of found) {
      let { lineage } = volume
      const marked = markedOf(volume)
      if (lineage && written.has(volume.name))
        lineage = await marks.update(marked, (own) => confirmed(own, history, at))
      // A `writtenAt` in the future is wrong, and the true time is unknown, so use the current time. That is safe: if the data seems newer
      // than it is, the worst result is that a user is asked to choose between volumes.
      if (
        lineage &&
        this.#isFromTheFuture(parseTime(lineage.writtenAt)) &&
        this.#time.provesAge(CLOCK_TRUSTED_AFTER_MS)
      )
        lineage = await marks.update(marked, (own) => ({ ...own, writtenAt: at }))
      if (lineage && maxSizeAgeMs === 0 && marked.isKept) lineage = await marks.settle(marked, at)
      volumes.push({ ...volume, lineage })
    }
    return volumes
  }

  async withSizes(found: readonly CatalogVolume[], maxAgeMs: number, signal: AbortSignal): Promise<FoundVolume[]> {
    const filled = found.filter(({ directory, isEmpty }) => directory !== '' && !isEmpty)
    await this.#sizes.refresh(new Set(filled.map(({ directory }) => directory)), maxAgeMs, signal)
    const changes = maxAgeMs === 0 ? await this.#recentChanges(filled, signal) : undefined
    return found.map(({ directory, ...volume }) => ({
      ...volume,
      sizeBytes: volume.isEmpty ? 0 : this.#sizes.of(directory),
      ...changes?.get(volume.name),
    }))
  }

  /**
   * Details for the list, by volume name: how many bytes have changed recently if the volume is in use, and otherwise its lineage with the
   * time of the last write. Volumes that cannot be read within MEASURE_WITHIN_MS are left out.
   */
  async #recentChanges(
    volumes: readonly CatalogVolume[],
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, Partial<FoundVolume>>> {
    const { containers, marks, clock } = this.#options
    const written = await containers.written()
    const late = new AbortController()
    const timer = clock.setTimer(MEASURE_WITHIN_MS, () => late.abort())
    const within = AbortSignal.any([signal, late.signal])
    const found = new Map<string, Partial<FoundVolume>>()
    try {
      for (const { name, directory } of volumes.filter((volume) => written.has(volume.name)))
        found.set(name, { busyBytes: await bytesChangedSince(directory, clock.wallMs() - BUSY_MS, within) })
      for (const volume of volumes.filter(({ name }) => !written.has(name)))
        if (volume.lineage?.grants)
          found.set(volume.name, { lineage: await marks.noteLastWrite(markedOf(volume), volume.lineage, within) })
    } catch (error) {
      if (!late.signal.aborted) throw error
    } finally {
      timer.cancel()
    }
    return found
  }

  #isFromTheFuture(dateMs: number): boolean {
    return dateMs > this.#options.clock.wallMs() + CLOCKS_DIFFER_MS
  }
}

function markedOf({ lineage, directory, labels }: CatalogVolume): MarkedVolume {
  return { name: lineage?.name ?? '', directory, isKept: KEPT_LABEL in labels }
}

const WAIT_MS = 1_000

/** Measures the disk use of volumes. That takes minutes with millions of files, so callers get the last known sizes after a short wait. */
class VolumeSizes {
  readonly #clock: Clock
  readonly #known = new Map<string, { readonly sizeBytes: number; readonly atMs: number }>()
  #measuring: Promise<void> | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The last measured size of the directory, in bytes; -1 if unknown. */
  of(directory: string): number {
    return this.#known.get(directory)?.sizeBytes ?? -1
  }

  /** @param directories the directories of all volumes; the sizes of others are forgotten */
  async refresh(directories: ReadonlySet<string>, maxAgeMs: number, signal: AbortSignal): Promise<void> {
    for (const directory of this.#known.keys()) if (!directories.has(directory)) this.#known.delete(directory)
    const oldestMs = this.#clock.nowMs() - maxAgeMs
    const due = [...directories].filter((directory) => (this.#known.get(directory)?.atMs ?? -Infinity) < oldestMs)
    if (due.length === 0) return
    this.#measuring ??= this.#measure(due, signal)
    const measured = new AbortController()
    await Promise.race([this.#measuring, sleep(this.#clock, WAIT_MS, measured.signal)])
    measured.abort()
  }

  async #measure(directories: readonly string[], signal: AbortSignal): Promise<void> {
    // du ends with 1 if a file disappears. If du fails, the sizes stay unknown.
    const options = { input: directories.join('\0'), tolerated: [1], signal }
    const output = await runProgram('du', ['-sxB1', '--files0-from=-'], options).catch(() => '')
    for (const [, size, directory = ''] of output.matchAll(/^(\d+)\t(.*)$/gm)) {
      this.#known.set(directory, { sizeBytes: Number(size), atMs: this.#clock.nowMs() })
    }
    this.#measuring = undefined
  }
}
