// A metric as data: its name, and a function that reads its value from a sample. swarm-metrics.ts and own-metrics.ts list all metrics.

import type { Steps } from '../../lib/async/slices.ts'
import type { Histogram } from '../../lib/collections/histogram.ts'
import type { LoopDelay } from '../../lib/process/loop-delay.ts'
import type { ManagerMetrics } from '../../manager/manager.ts'
import type { StoreView } from '../../manager/store/types.ts'
import type { Sample } from './sampler.ts'

export interface Scrape extends Sample {
  /** delay of the event loop; undefined without --metrics-addr, because it is measured only for the metrics */
  readonly loopDelay: LoopDelay | undefined
}

export interface Reading {
  readonly value: number
  readonly labels?: Readonly<Record<string, string>>
}

export interface LabeledHistogram {
  readonly histogram: Histogram
  readonly labels: Readonly<Record<string, string>>
}

interface Named {
  readonly name: string
  readonly help: string
}

export type Metric = Named &
  (
    | {
        readonly kind: 'gauge' | 'counter'
        readonly labels?: readonly string[]
        /** Reads the values; none if the metric does not apply to this node now. A slow metric returns Steps, so that it can pause. */
        readonly read: (scrape: Scrape) => readonly Reading[] | Steps<readonly Reading[]>
      }
    | { readonly kind: 'histogram'; readonly read: (scrape: Scrape) => Histogram | undefined }
    | {
        readonly kind: 'histograms'
        readonly labels: readonly string[]
        readonly read: (scrape: Scrape) => readonly LabeledHistogram[]
      }
  )

export function managerOf({ membership }: Scrape): ManagerMetrics | undefined {
  return membership?.manager?.metrics
}

/** The store, if this manager has a leader. A partitioned manager would report outdated values that contradict the other managers. */
export function currentView({ state }: Scrape): StoreView | undefined {
  return state.kind === 'manager' && (state.isLeader || state.leader !== undefined) ? state.view : undefined
}

/** One reading without labels, or none if the value is undefined. */
export function one(value: number | boolean | undefined): readonly Reading[] {
  return value === undefined ? [] : [{ value: Number(value) }]
}

/** Returns one reading for each entry, with the entry's key as the value of the label. */
export function each(label: string, entries: Iterable<readonly [string, number]>): readonly Reading[] {
  return [...entries].map(([key, value]) => ({ value, labels: { [label]: key } }))
}
