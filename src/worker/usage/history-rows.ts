// Answers a query from a node's usage history. For each row of the answer, it adds up the tracks (track.ts) of the row's services or tasks,
// and divides their amounts by the time to get means.

import { type UsageColumns, type UsageValues, usageValues } from '../../api/observe/usage.ts'
import type { HistoryRow, UsageQuery, UsageWindow } from '../../api/observe/usage-report.ts'
import type { Steps } from '../../lib/async/slices.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { type Field, stepBefore, type Track } from './track.ts'
import type { Owner, UsageHistory } from './usage-history.ts'

/** The node's time steps from `first` to `last`, which form one step of the query's window. `seconds` of that time have samples. */
interface Span {
  readonly first: number
  readonly last: number
  readonly seconds: number
}

const AMOUNT_OF: Readonly<Record<keyof UsageValues, Field>> = {
  Cores: 'cpuSeconds',
  MemoryBytes: 'byteSeconds',
  ReceivedBytesPerSecond: 'receivedBytes',
  SentBytesPerSecond: 'sentBytes',
}

/** @param nowMs when all tasks were last sampled, on the history's own time axis (see usage-monitor.ts) */
export function* historyRows(
  history: UsageHistory,
  query: UsageQuery,
  window: UsageWindow,
  nowMs: number,
): Steps<readonly HistoryRow[]> {
  const { by } = query
  const stackOf = stackFinder(query)
  const chosen = [...(by === 'task' ? history.tasks : history.services)].flatMap(([id, owned]) => {
    const stack = stackOf(owned)
    return stack === undefined ? [] : [{ ...owned, key: { service: id, task: id, stack, node: '' }[by] }]
  })
  const groups = groupBy(chosen, ({ key }) => key)
  if (by === 'node' && groups.size === 0) groups.set('', [])
  const { stepMs } = window
  const spans = spansOf(history.watched, window, nowMs)
  const [first, last] = [spans[0]!.first, spans.at(-1)!.last]
  const rows: HistoryRow[] = []
  for (const [key, members] of groups) {
    const tracks = members.map(({ track }) => track)
    const firstMs = by === 'node' ? history.watched.firstMs : Math.min(...tracks.map((track) => track.firstMs))
    const whole = (field: Field): readonly number[] => tracks.map((track) => track.read(field, stepMs, first, last))
    const seconds = secondsSince(history.watched, firstMs, stepMs, first)
    rows.push({
      key,
      name: by === 'service' ? members[0]!.name : '',
      livedMs: seconds * 1e3,
      mean: usageValues((name) => (seconds > 0 ? whole(AMOUNT_OF[name]).reduce((a, b) => a + b, 0) / seconds : 0)),
      taskPeakBytes: Math.max(0, ...whole('taskPeakBytes')),
      columns: yield* columnsOf(tracks, spans, stepMs, firstMs),
    })
  }
  return rows
}

/** Returns a function that gives a service's stack, or undefined if the query does not select the service. */
function stackFinder({ services, removed }: UsageQuery): (owner: Owner) => string | undefined {
  const stacks = new Map(services)
  const existing = new Set(removed?.existing)
  return ({ serviceId, stack }) =>
    stacks.get(serviceId) ??
    (removed && !existing.has(serviceId) && (removed.stack ?? stack) === stack ? stack : undefined)
}

/** Maps each time step of the query's window to the node's nearest step. The node's time axis may be any amount off the leader's clock. */
function spansOf(watched: Track, { nowMs: leaderMs, stepMs, steps }: UsageWindow, nowMs: number): readonly Span[] {
  const newest = stepBefore(nowMs, stepMs)
  const end = Math.floor(leaderMs / stepMs) + Math.round((nowMs - leaderMs) / stepMs)
  return Array.from({ length: steps }, (_, at) => {
    const step = end - (steps - 1 - at)
    const first = Math.min(step, newest)
    // The window's last step always extends to the present, so that a node whose clock is slightly off still has data in that step.
    const last = step === end ? newest : first
    return { first, last, seconds: watched.read('seconds', stepMs, first, last) }
  })
}

/** How many seconds are covered by samples, counting only the time after `sinceMs` that lies in the step `first` or later. */
function secondsSince(watched: Track, sinceMs: number, stepMs: number, first: number): number {
  const step = Math.floor(sinceMs / stepMs)
  const later = watched.read('seconds', stepMs, Math.max(first, step + 1), Infinity)
  const restMs = Math.max(0, Math.min(watched.lastMs, (step + 1) * stepMs) - sinceMs)
  return later + (step < first ? 0 : Math.min(restMs / 1e3, watched.read('seconds', stepMs, step, step)))
}

function* columnsOf(
  tracks: readonly Track[],
  spans: readonly Span[],
  stepMs: number,
  firstMs: number,
): Steps<UsageColumns> {
  const isKnown = spans.map(({ last, seconds }) => seconds > 0 && (last + 1) * stepMs > firstMs)
  function* column(field: Field): Steps<(number | null)[]> {
    const sums = spans.map(() => 0)
    for (const track of tracks) {
      for (const [at, { first, last }] of spans.entries()) sums[at]! += track.read(field, stepMs, first, last)
      yield
    }
    return sums.map((sum, at) => (isKnown[at] ? sum / (field === 'peakBytes' ? 1 : spans[at]!.seconds) : null))
  }
  const means = yield* column(AMOUNT_OF.MemoryBytes)
  const peaks = yield* column('peakBytes')
  return {
    Cores: yield* column(AMOUNT_OF.Cores),
    MemoryBytes: means,
    // New tasks are sampled at other times than the rest, so the sampled peak can be lower than the mean.
    PeakMemoryBytes: peaks.map((peak, at) => (peak === null ? null : Math.max(peak, means[at]!))),
    ReceivedBytesPerSecond: yield* column(AMOUNT_OF.ReceivedBytesPerSecond),
    SentBytesPerSecond: yield* column(AMOUNT_OF.SentBytesPerSecond),
  }
}
