// What the leader asks a node about usage on a node stream, and the node's answer. Workers know neither services nor callers, so the query
// says which services count, and in which stack.

import { durationMs } from '../../lib/go-text/units.ts'
import type { DiskJson, UsageColumns, UsageGroup, UsageValues } from './usage.ts'

export interface UsageTier {
  readonly stepMs: number
  readonly spanMs: number
}

/** A node keeps its history in both. */
export const USAGE_TIERS: readonly [fine: UsageTier, coarse: UsageTier] = [
  { stepMs: 15_000, spanMs: 3_600_000 },
  { stepMs: 300_000, spanMs: 24 * 3_600_000 },
]

/** Steps that end with the one in which `nowMs` lies. */
export interface UsageWindow {
  /** the leader's wall time, so that the clocks of nodes do not matter */
  readonly nowMs: number
  /** that of a tier */
  readonly stepMs: number
  readonly steps: number
}

export interface UsageQuery {
  readonly by: UsageGroup
  /** the services that count, each with its present stack */
  readonly services: readonly (readonly [serviceId: string, stack: string])[]
  /** If set, the history of removed services counts too: those that are in neither list, and were last in `stack`, if that is set. */
  readonly removed?: { readonly existing: readonly string[]; readonly stack?: string }
  /** undefined: no history */
  readonly window?: UsageWindow
}

export interface HistoryRow {
  /** the id of the service or task, the name of the stack, or '' for the node */
  readonly key: string
  /** for a service */
  readonly name: string
  /** the part of the window that has samples and lies after the row's first one */
  readonly livedMs: number
  readonly mean: UsageValues
  readonly taskPeakBytes: number
  readonly columns: UsageColumns
}

export interface UsageReport {
  readonly tasks: readonly (UsageValues & { readonly taskId: string })[]
  readonly history: readonly HistoryRow[]
  /** why running tasks are absent from `tasks`; '' if none is */
  readonly problem: string
  /** missing from older versions */
  readonly disks?: readonly DiskJson[]
}

/** undefined unless the text is a duration that the history covers */
export function usageSinceMs(text: string): number | undefined {
  const sinceMs = durationMs(text) ?? 0
  return sinceMs > 0 && sinceMs <= USAGE_TIERS[1].spanMs ? sinceMs : undefined
}
