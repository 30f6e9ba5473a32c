// Adds up the histories that nodes have sent for one row.

import { type UsageColumns, type UsageSeries, usageValues } from '../../api/observe/usage.ts'
import type { HistoryRow, UsageWindow } from '../../api/observe/usage-report.ts'

export function usageSeries(parts: readonly HistoryRow[], { nowMs, stepMs, steps }: UsageWindow): UsageSeries {
  const column = (name: keyof UsageColumns): readonly (number | null)[] =>
    Array.from({ length: steps }, (_, at) => {
      let sum: number | null = null
      for (const { columns } of parts) {
        const value = columns[name][at]
        if (typeof value === 'number') sum = (sum ?? 0) + value
      }
      return sum === null ? null : rounded(name, sum)
    })
  // A service that has moved has lived on each node for a part of the time only.
  const livedMs = Math.max(1, ...parts.map((part) => part.livedMs))
  return {
    StartMs: (Math.floor(nowMs / stepMs) - steps + 1) * stepMs,
    StepMs: stepMs,
    Cores: column('Cores'),
    MemoryBytes: column('MemoryBytes'),
    PeakMemoryBytes: column('PeakMemoryBytes'),
    ReceivedBytesPerSecond: column('ReceivedBytesPerSecond'),
    SentBytesPerSecond: column('SentBytesPerSecond'),
    Mean: usageValues((name) =>
      rounded(name, parts.reduce((sum, part) => sum + part.mean[name] * part.livedMs, 0) / livedMs),
    ),
    TaskPeakMemoryBytes: Math.max(0, ...parts.map(({ taskPeakBytes }) => taskPeakBytes)),
  }
}

/** Further digits would be noise, and most of an answer's bytes. */
export function rounded(name: keyof UsageColumns, value: number): number {
  return name === 'Cores' ? Math.round(value * 1e5) / 1e5 : Math.round(value)
}
