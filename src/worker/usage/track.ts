// The usage history of one service or task on one node, in fixed memory: a ring buffer of time steps for each tier (resolution). A step
// holds amounts, such as CPU seconds, not means. So samples may come at any time and in any number, and tracks can be added.

import { USAGE_TIERS } from '../../api/observe/usage-report.ts'

/** The fields of a time step. A sample's AMOUNTS are spread over the steps that its interval covers. Of PEAKS, a step keeps the maximum. */
const AMOUNTS = ['seconds', 'cpuSeconds', 'byteSeconds', 'receivedBytes', 'sentBytes'] as const
const PEAKS = ['peakBytes', 'taskPeakBytes'] as const
const FIELDS = [...AMOUNTS, ...PEAKS] as const

export type Field = (typeof FIELDS)[number]
export type Entry = Readonly<Partial<Record<Field, number>>>

export interface StoredTrack {
  readonly firstMs: number
  readonly lastMs: number
  /** the values of all time steps, as 32-bit floats in the machine's byte order */
  readonly cells: Uint8Array
}

/**
 * A ring has this many steps more than its time span needs: a query's window ends with an unfinished step, and the leader's steps may be
 * one behind the node's.
 */
const SPARE_STEPS = 2
const RINGS = USAGE_TIERS.map(({ stepMs, spanMs }, tier) => ({
  stepMs,
  length: spanMs / stepMs + SPARE_STEPS,
  offset: USAGE_TIERS.slice(0, tier).reduce((sum, one) => sum + one.spanMs / one.stepMs + SPARE_STEPS, 0),
}))
type Ring = (typeof RINGS)[number]
const CELLS = RINGS.reduce((sum, { length }) => sum + length, 0) * FIELDS.length

/** The number of the step that holds the moment before `timeMs`. */
export function stepBefore(timeMs: number, stepMs: number): number {
  return Math.ceil(timeMs / stepMs) - 1
}

export class Track {
  readonly firstMs: number
  #lastMs: number
  readonly #cells = new Float32Array(CELLS)

  constructor(firstMs: number) {
    this.firstMs = firstMs
    this.#lastMs = firstMs
  }

  static restored({ firstMs, lastMs, cells }: StoredTrack): Track {
    const track = new Track(firstMs)
    track.#lastMs = lastMs
    new Uint8Array(track.#cells.buffer).set(cells)
    return track
  }

  get lastMs(): number {
    return this.#lastMs
  }

  /** The track in the form in which it is saved. The result's `cells` is a view, not a copy, so the next `add` changes it. */
  stored(): StoredTrack {
    return { firstMs: this.firstMs, lastMs: this.#lastMs, cells: new Uint8Array(this.#cells.buffer) }
  }

  /** Adds the usage of an interval. An empty interval counts as the millisecond before its end. */
  add(fromMs: number, toMs: number, entry: Entry): void {
    const startMs = Math.min(fromMs, toMs - 1)
    const lastMs = Math.max(this.#lastMs, toMs)
    for (const ring of RINGS) {
      const { stepMs, length } = ring
      const newest = stepBefore(lastMs, stepMs)
      const oldest = newest - length + 1
      for (let step = Math.max(oldest, stepBefore(this.#lastMs, stepMs) + 1); step <= newest; step++)
        this.#cells.fill(0, cellOf(ring, step), cellOf(ring, step) + FIELDS.length)
      for (let step = Math.max(oldest, Math.floor(startMs / stepMs)); step * stepMs < toMs; step++) {
        const share = (Math.min(toMs, (step + 1) * stepMs) - Math.max(startMs, step * stepMs)) / (toMs - startMs)
        this.#addToStep(cellOf(ring, step), entry, share)
      }
    }
    this.#lastMs = lastMs
  }

  /** The sum, or for a peak the maximum, of a field over the steps from `first` to `last`. Steps outside the ring count as 0. */
  read(field: Field, stepMs: number, first: number, last: number): number {
    const ring = RINGS.find((one) => one.stepMs === stepMs)!
    const newest = stepBefore(this.#lastMs, stepMs)
    const at = FIELDS.indexOf(field)
    let result = 0
    for (let step = Math.max(first, newest - ring.length + 1); step <= Math.min(last, newest); step++) {
      const value = this.#cells[cellOf(ring, step) + at]!
      result = at < AMOUNTS.length ? result + value : Math.max(result, value)
    }
    return result
  }

  #addToStep(cell: number, entry: Entry, share: number): void {
    for (let at = 0; at < FIELDS.length; at++) {
      const [before, value] = [this.#cells[cell + at]!, entry[FIELDS[at]!] ?? 0]
      this.#cells[cell + at] = at < AMOUNTS.length ? before + value * share : Math.max(before, value)
    }
  }
}

function cellOf({ offset, length }: Ring, step: number): number {
  return (offset + (((step % length) + length) % length)) * FIELDS.length
}
