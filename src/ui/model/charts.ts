// The data and the text descriptions of a service's plots.

import type { UsageRowJson, UsageSeries, UsageValues } from '../../api/observe/usage.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { coresText, spanText } from './texts.ts'

export interface Curve {
  readonly name: string
  readonly now: number
  readonly mean: number
  readonly values: readonly (number | null)[]
}

export interface Chart {
  readonly title: string
  readonly timesMs: readonly number[]
  readonly curves: readonly Curve[]
  /** the service's limit and reservation for this resource, each only if it is set */
  readonly bounds: readonly { readonly name: 'limit' | 'reserved'; readonly amount: number }[]
  /** the axis reaches at least this far, so that the noise of an idle service stays flat */
  readonly leastTop: number
  readonly isBinary: boolean
  readonly text: (amount: number) => string
}

/** A new service's plots begin with its first sample, but have at least this many steps. */
const LEAST_STEPS = 20

/** Returns no charts if there are no samples. */
export function chartsOf(row: UsageRowJson, series: UsageSeries): readonly Chart[] {
  const sampled = series.MemoryBytes.findIndex((value) => value !== null)
  if (sampled < 0) return []
  const first = Math.max(0, Math.min(sampled, series.MemoryBytes.length - LEAST_STEPS))
  const timesMs = series.MemoryBytes.map((_, step) => series.StartMs + step * series.StepMs).slice(first)
  const curve = (name: string, key: keyof UsageValues): Curve => ({
    name,
    now: row[key],
    mean: series.Mean[key],
    // Memory is plotted by its peaks, because a short peak can reach the limit even if the mean of its step does not.
    values: series[key === 'MemoryBytes' ? 'PeakMemoryBytes' : key].slice(first),
  })
  const bounds = (key: 'Cores' | 'MemoryBytes'): Chart['bounds'] =>
    [
      { name: 'reserved', amount: row.Reservations[key] } as const,
      { name: 'limit', amount: row.Limits[key] } as const,
    ].filter(({ amount }) => amount > 0)
  return [
    {
      title: 'CPU',
      timesMs,
      curves: [curve('used', 'Cores')],
      bounds: bounds('Cores'),
      leastTop: 0.04,
      isBinary: false,
      text: coresText,
    },
    {
      title: 'Memory',
      timesMs,
      curves: [curve('used', 'MemoryBytes')],
      bounds: bounds('MemoryBytes'),
      leastTop: 2 ** 20,
      isBinary: true,
      text: bytesText,
    },
    {
      title: 'Traffic',
      timesMs,
      curves: [curve('received', 'ReceivedBytesPerSecond'), curve('sent', 'SentBytesPerSecond')],
      bounds: [],
      leastTop: 2 ** 10,
      isBinary: true,
      text: (amount) => `${bytesText(amount)}/s`,
    },
  ]
}

/** The round values of the axis, from 0 to above all curves and bounds. */
export function axisOf({ curves, bounds, leastTop, isBinary }: Chart): readonly number[] {
  const top = Math.max(leastTop, ...bounds.map(({ amount }) => amount), ...curves.flatMap(samplesOf))
  const least = top / 4
  const step = isBinary
    ? 2 ** Math.ceil(Math.log2(least))
    : [1, 2, 5, 10].map((factor) => factor * 10 ** Math.floor(Math.log10(least))).find((each) => each >= least)!
  return Array.from({ length: Math.ceil(top / step) + 1 }, (_, index) => index * step)
}

/** Says what the curves show: a new service has less data than the chosen span, and memory is plotted by its peaks. */
export function captionOf({ title, timesMs }: Chart): string {
  const span = spanText((timesMs.at(-1) ?? 0) - (timesMs[0] ?? 0))
  return title === 'Memory' ? `peaks of the last ${span}` : `last ${span}`
}

/** The text alternative of the plot. */
export function chartText({ title, curves, bounds, text }: Chart): string {
  const described = curves.map((curve) => {
    const samples = samplesOf(curve)
    if (samples.length === 0) return `${curve.name} ${text(curve.now)} now`
    return `${curve.name} ${text(curve.now)} now, ${text(curve.mean)} on average, ${text(Math.max(...samples))} at most`
  })
  return `${title}: ${[...described, ...bounds.map(({ name, amount }) => `${name} ${text(amount)}`)].join('; ')}`
}

function samplesOf({ values }: Curve): readonly number[] {
  return values.filter((value) => value !== null)
}
