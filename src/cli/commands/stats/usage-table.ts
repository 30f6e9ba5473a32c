// The columns of `swarmctl stats`, in the units of `docker stats`: 100% is one core, memory is binary and traffic is decimal.

import type { UsageGroup, UsageRowJson, UsageSeries, UsageValues } from '../../../api/observe/usage.ts'
import { bytesSize } from '../../../lib/go-text/units.ts'
import { decimalBytesText } from '../../../lib/text/bytes-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { renderListing, row } from '../../output/listing.ts'
import { fromJson } from '../../output/shapes/shape.ts'

const HEADERS = {
  ID: 'ID',
  Name: 'NAME',
  Node: 'NODE',
  Tasks: 'TASKS',
  CPUPerc: 'CPU %',
  CPUUsage: 'CPU % / LIMIT',
  MemUsage: 'MEM USAGE / LIMIT',
  MemPerc: 'MEM %',
  Reserved: 'RESERVED CPU / MEM',
  NetIO: 'NET IN / OUT',
  CPUHistory: 'CPU MEAN / PEAK',
  CPUPlot: 'CPU',
  MemHistory: 'MEM MEAN / PEAK',
  MemPlot: 'MEM',
  TaskPeak: 'TASK PEAK / LIMIT',
  NetHistory: 'NET MEAN IN / OUT',
} as const
type Column = keyof typeof HEADERS

const NONE = '-'
const PLOT_WIDTH = 12
const IDLE_CORES = 0.05

export function usageTable(
  rows: readonly UsageRowJson[],
  { by, hasHistory, format }: { readonly by: UsageGroup; readonly hasHistory: boolean; readonly format: string },
): string {
  const columns: readonly Column[] = [
    'Name',
    by === 'task' ? 'Node' : 'Tasks',
    ...(hasHistory
      ? (['CPUHistory', 'CPUPlot', 'MemHistory', 'MemPlot'] as const)
      : (['CPUUsage', 'MemUsage', 'MemPerc', 'Reserved', 'NetIO'] as const)),
    ...(hasHistory && (by === 'service' || by === 'task') ? (['TaskPeak'] as const) : []),
    ...(hasHistory ? (['NetHistory'] as const) : []),
  ]
  const isTable = format === '' || format.startsWith('table')
  return renderListing({
    format,
    table: columns.map((name) => `{{.${name}}}`).join('\t'),
    headers: HEADERS,
    rows: rows.map((one) =>
      row('*stats.usageContext', {
        ...Object.fromEntries(Object.entries(one).map(([name, value]) => [name, fromJson(value)])),
        ...presentCells(one),
        ...(one.Series && historyCells(one, one.Series)),
        Name: isTable ? shownName(one) : one.Name,
        Node: printable(one.Node ?? ''),
        Removed: one.Removed === true,
      }),
    ),
  })
}

function shownName({ Name, Removed }: UsageRowJson): string {
  return `${printable(Name) || '(no stack)'}${Removed ? ' (removed)' : ''}`
}

function presentCells(one: UsageRowJson): Partial<Record<Column, string>> {
  const { Tasks, Cores, MemoryBytes, Limits, Reservations } = one
  const used = (text: string): string => (Tasks > 0 ? text : NONE)
  return {
    CPUPerc: used(percent(Cores)),
    CPUUsage: `${used(percent(Cores))} / ${cpuBound(Limits.Cores)}`,
    MemUsage: `${used(bytesSize(MemoryBytes))} / ${memoryBound(Limits.MemoryBytes)}`,
    MemPerc: Limits.MemoryBytes > 0 ? used(percent(MemoryBytes / Limits.MemoryBytes)) : NONE,
    Reserved: `${cpuBound(Reservations.Cores)} / ${memoryBound(Reservations.MemoryBytes)}`,
    NetIO: used(traffic(one)),
  }
}

function historyCells({ TaskLimits }: UsageRowJson, series: UsageSeries): Partial<Record<Column, string>> {
  const { Mean, Cores, PeakMemoryBytes, TaskPeakMemoryBytes } = series
  const [peakCores, peakBytes = 0] = [highest(Cores), highest(PeakMemoryBytes)]
  const known = (text: string): string => (peakCores === undefined ? NONE : text)
  return {
    CPUHistory: known(`${percent(Mean.Cores)} / ${percent(Math.max(Mean.Cores, peakCores ?? 0))}`),
    CPUPlot: sparkline(Cores, PLOT_WIDTH, IDLE_CORES),
    MemHistory: known(`${bytesSize(Mean.MemoryBytes)} / ${bytesSize(peakBytes)}`),
    MemPlot: sparkline(PeakMemoryBytes, PLOT_WIDTH, 1),
    TaskPeak: `${known(bytesSize(TaskPeakMemoryBytes))} / ${memoryBound(TaskLimits?.MemoryBytes ?? 0)}`,
    NetHistory: known(traffic(Mean)),
  }
}

function percent(share: number): string {
  return `${(share * 100).toFixed(2)}%`
}

function cpuBound(cores: number): string {
  return cores > 0 ? `${Number((cores * 100).toFixed(2))}%` : NONE
}

function memoryBound(bytes: number): string {
  return bytes > 0 ? bytesSize(bytes) : NONE
}

function traffic({ ReceivedBytesPerSecond, SentBytesPerSecond }: UsageValues): string {
  return `${rate(ReceivedBytesPerSecond)} / ${rate(SentBytesPerSecond)}`
}

function rate(bytesPerSecond: number): string {
  return `${decimalBytesText(bytesPerSecond)}/s`
}

const BARS = '▁▂▃▄▅▆▇█'
/** The character for a missing value in a plot. A blank is not used, because it would look like the end of the column. */
const GAP = '·'

/**
 * A plot in one line of text. Each character shows the highest of its values, so that no peak is lost.
 * The scale runs from 0 to the highest value.
 * @param leastTop minimum for the top of the scale, so that the noise of an idle task stays small
 */
function sparkline(values: readonly (number | null)[], width: number, leastTop: number): string {
  const top = Math.max(leastTop, highest(values) ?? 0)
  const count = Math.min(width, values.length)
  const edge = (at: number): number => Math.floor((at * values.length) / count)
  return Array.from({ length: count }, (_, at) => {
    const value = highest(values.slice(edge(at), edge(at + 1)))
    return value === undefined ? GAP : BARS[Math.round((value / top) * (BARS.length - 1))]
  }).join('')
}

export function highest(values: readonly (number | null)[]): number | undefined {
  const known = values.filter((value) => value !== null)
  return known.length > 0 ? Math.max(...known) : undefined
}
