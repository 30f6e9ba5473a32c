// Completes the list of a node's volumes for the leader: brings their lineages up to date, and measures them.

import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { confirmed } from '../../api/volumes/lineage.ts'
import type { FoundVolume, Order } from '../../api/volumes/orders.ts'
import { type Clock, formatTime } from '../../lib/clock.ts'
import { bytesChangedSince } from './recent-files.ts'
import type { CatalogVolume } from './volume-catalog.ts'
import type { VolumeContainers } from './volume-containers.ts'
import type { VolumeMarks } from './volume-marks.ts'
import { VolumeSizes } from './volume-sizes.ts'

/** A file that has changed within this time probably changes during the next copy too. */
const BUSY_MS = 300_000
/** The leader waits 15 s for the whole list. */
const MEASURE_WITHIN_MS = 5_000

export interface ReportOptions {
  readonly containers: VolumeContainers
  readonly marks: VolumeMarks
  readonly clock: Clock
}

export class VolumeReport {
  readonly #options: ReportOptions
  readonly #sizes: VolumeSizes

  constructor(options: ReportOptions) {
    this.#options = options
    this.#sizes = new VolumeSizes(options.clock)
  }

  async withLineages(found: readonly CatalogVolume[], order: Order<'list'>): Promise<readonly CatalogVolume[]> {
    const { containers, marks, clock } = this.#options
    const { history = '', maxSizeAgeMs } = order
    const written = history === '' ? new Set<string>() : await containers.written()
    const at = formatTime(clock.wallMs())
    const volumes: CatalogVolume[] = []
    for (const volume of found) {
      let { lineage } = volume
      const marked = { name: lineage?.name ?? '', directory: volume.directory }
      if (lineage && written.has(volume.name))
        lineage = await marks.update(marked, (own) => confirmed(own, history, at))
      if (lineage && maxSizeAgeMs === 0 && KEPT_LABEL in volume.labels) lineage = await marks.settle(marked, at)
      volumes.push({ ...volume, lineage })
    }
    return volumes
  }

  async withSizes(found: readonly CatalogVolume[], maxAgeMs: number, signal: AbortSignal): Promise<FoundVolume[]> {
    const filled = found.filter(({ directory, isEmpty }) => directory !== '' && !isEmpty)
    await this.#sizes.refresh(new Set(filled.map(({ directory }) => directory)), maxAgeMs, signal)
    const busy = maxAgeMs === 0 ? await this.#busyBytes(filled, signal) : undefined
    return found.map(({ directory, ...volume }) => ({
      ...volume,
      sizeBytes: volume.isEmpty ? 0 : this.#sizes.of(directory),
      busyBytes: busy?.get(volume.name),
    }))
  }

  /** By name, for the volumes in use that could be measured in time. */
  async #busyBytes(volumes: readonly CatalogVolume[], signal: AbortSignal): Promise<ReadonlyMap<string, number>> {
    const { containers, clock } = this.#options
    const written = await containers.written()
    const late = new AbortController()
    const timer = clock.setTimer(MEASURE_WITHIN_MS, () => late.abort())
    const busy = new Map<string, number>()
    try {
      for (const { name, directory } of volumes.filter((volume) => written.has(volume.name)))
        busy.set(
          name,
          await bytesChangedSince(directory, clock.wallMs() - BUSY_MS, AbortSignal.any([signal, late.signal])),
        )
    } catch (error) {
      if (!late.signal.aborted) throw error
    } finally {
      timer.cancel()
    }
    return busy
  }
}
