// The leader's query for a node's resource usage, and the node's report; both travel on a node stream. Workers know neither services nor
// callers, so the query lists the services to include, with their stacks.

import { durationMs } from '../../lib/go-text/units.ts'
import type { DiskJson, UsageColumns, UsageGroup, UsageValues } from './usage.ts'

export interface UsageTier {
  readonly stepMs: number
  readonly spanMs: number
}

/** A node keeps its usage history at both resolutions. */
export const USAGE_TIERS: readonly [fine: UsageTier, coarse: UsageTier] = [
  { stepMs: 15_000, spanMs: 3_600_000 },
  { stepMs: 300_000, spanMs: 24 * 3_600_000 },
]

/** A series of time steps. The last step contains `nowMs`. */
export interface UsageWindow {
  /** the leader's wall time, so that the clocks of nodes do not matter */
  readonly nowMs: number
  /** the `stepMs` of one of USAGE_TIERS */
  readonly stepMs: number
  readonly steps: number
}

export interface UsageQuery {
  readonly by: UsageGroup
  /** the services to include, each with its current stack */
  readonly services: readonly (readonly [serviceId: string, stack: string])[]
  /**
   * If set, the report also covers removed services, which are those in neither `services` nor `existing`. With `stack`, it covers only the
   * removed services that were last seen in that stack.
   */
  readonly removed?: { readonly existing: readonly string[]; readonly stack?: string }
  /** the period for which the report should include past usage; undefined: only the current usage */
  readonly window?: UsageWindow
}

export interface HistoryRow {
  /** the id of the service or task, the name of the stack, or '' for the node */
  readonly key: string
  /** the service's name; empty in the row of a task, stack or node */
  readonly name: string
  /** how much of the window has samples, counted from the row's first sample */
  readonly livedMs: number
  readonly mean: UsageValues
  readonly taskPeakBytes: number
  readonly columns: UsageColumns
}

export interface UsageReport {
  readonly tasks: readonly (UsageValues & { readonly taskId: string })[]
  readonly history: readonly HistoryRow[]
  /** why running tasks are missing from `tasks`; '' if none are missing */
  readonly problem: string
  /** the size and free space of the node's disks; only in a report by node */
  readonly disks?: readonly DiskJson[]
}

/** Parses the duration of `since`; undefined if the text is not a duration, or is longer than the history that nodes keep. */
export function usageSinceMs(text: string): number | undefined {
  const sinceMs = durationMs(text) ?? 0
  return sinceMs > 0 && sinceMs <= USAGE_TIERS[1].spanMs ? sinceMs : undefined
}
