// Writes the metrics in Prometheus' text format. This file is imported only when metrics are needed, because prom-client takes time to
// load.

import { Gauge, type MetricType, Registry } from 'prom-client'
import { inSlices, SLICE_MS, type Steps } from '../../lib/async/slices.ts'
import type { Histogram } from '../../lib/collections/histogram.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Metric, Reading, Scrape } from './metric.ts'
import { OWN_METRICS } from './own-metrics.ts'
import { SWARM_METRICS } from './swarm-metrics.ts'

interface Sampled {
  readonly value: number
  readonly labels: Readonly<Record<string, string | number>>
  readonly metricName?: string
}

export const CONTENT_TYPE: string = Registry.PROMETHEUS_CONTENT_TYPE

/**
 * Returns all metrics with their current values. A metric that does not apply to this node has only its description. The function yields to
 * the event loop regularly, because a large cluster has 100,000 series.
 */
export async function renderMetrics(
  scrape: Scrape,
  clock: Clock,
  metrics: readonly Metric[] = [...SWARM_METRICS, ...OWN_METRICS],
): Promise<string> {
  const registry = new Registry()
  const parts: string[] = []
  let pausedMs = clock.nowMs()
  for (const metric of metrics) {
    publish(registry, metric, await inSlices(valuesOf(metric, scrape), clock))
    parts.push(await registry.getSingleMetricAsString(metric.name))
    if (clock.nowMs() - pausedMs < SLICE_MS) continue
    await sleep(clock, 0)
    pausedMs = clock.nowMs()
  }
  return `${parts.join('\n\n')}\n`
}

/** Adds a metric with values that swarmd has counted itself. prom-client only checks names and formats the output. */
function publish(registry: Registry, metric: Metric, values: readonly Sampled[]): void {
  const { name, help, kind } = metric
  const gauge = new Gauge({ name, help, registers: [registry] })
  gauge.get = async () => ({
    name,
    help,
    type: (kind === 'histograms' ? 'histogram' : kind) as unknown as MetricType, // prom-client's enum exists only in its types
    aggregator: 'sum',
    collect: () => {},
    values: [...values],
  })
}

function* valuesOf(metric: Metric, scrape: Scrape): Steps<readonly Sampled[]> {
  if (metric.kind === 'histogram') return histogramValues(metric.name, metric.read(scrape), {})
  if (metric.kind === 'histograms')
    return metric.read(scrape).flatMap(({ histogram, labels }) => histogramValues(metric.name, histogram, labels))
  const read = metric.read(scrape)
  return ('next' in read ? yield* read : read).map(plain)
}

function plain({ value, labels = {} }: Reading): Sampled {
  return { value, labels }
}

function histogramValues(
  name: string,
  histogram: Histogram | undefined,
  labels: Sampled['labels'],
): readonly Sampled[] {
  if (!histogram) return []
  const { boundsMs, counts, count, sumMs } = histogram
  let below = 0
  const buckets = boundsMs.map((boundMs, at) => {
    below += counts[at]!
    return { metricName: `${name}_bucket`, labels: { ...labels, le: boundMs / 1000 }, value: below }
  })
  return [
    ...buckets,
    { metricName: `${name}_bucket`, labels: { ...labels, le: '+Inf' }, value: count },
    { metricName: `${name}_sum`, labels, value: sumMs / 1000 },
    { metricName: `${name}_count`, labels, value: count },
  ]
}
