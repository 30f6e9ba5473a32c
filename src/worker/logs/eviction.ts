// Decides how much disk space the kept logs of ended tasks may use on a node, and which logs to evict when it runs out.

import { KEPT_LIMITS, type LogOrigin } from '../../api/logs/kept-logs.ts'
import type { DiskPressure } from '../../api/nodes/disk-pressure.ts'
import type { KeptLogSettings } from '../../api/settings/cluster-settings.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'

export interface HeldLog {
  readonly origin: Pick<LogOrigin, 'taskId' | 'serviceName' | 'stack'>
  readonly sizeBytes: number
  /** the wall time at which the task ended */
  readonly endedMs: number
}

/** Largest share of the space for kept logs that one service may use. */
export const SERVICE_SHARE = 1 / 4
/** Largest share of the space for one task's log. It is half of SERVICE_SHARE, so that the logs of a task and its predecessor both fit. */
const TASK_SHARE = SERVICE_SHARE / 2
const PRESSURE_SHARE = 1 / 32
const DISK_BLOCK_BYTES = 4096

export function boundsUnder(settings: KeptLogSettings, pressure: readonly DiskPressure[]): KeptLogSettings {
  if (pressure.length === 0) return settings
  const share = pressure.some(({ RefusesWrites }) => RefusesWrites) ? 0 : PRESSURE_SHARE
  return { ...settings, sizeBytes: settings.sizeBytes * share }
}

export function taskRoomBytes({ sizeBytes }: KeptLogSettings): number {
  return Math.min(KEPT_LIMITS.sizeBytes, sizeBytes * TASK_SHARE)
}

/** The bytes that a log is charged against the size limit. There is a minimum, so that this limit also bounds the number of logs. */
export function costOf({ sizeBytes }: HeldLog, bounds: KeptLogSettings): number {
  const onDisk = Math.ceil(sizeBytes / DISK_BLOCK_BYTES) * DISK_BLOCK_BYTES
  return Math.max(onDisk, Math.floor(bounds.sizeBytes / KEPT_LIMITS.logs))
}

/** Identifies a log's service by name, not by id, so that a service which is removed and deployed again still counts as the same one. */
export function ownerOf({ origin }: HeldLog): string {
  return `${origin.serviceName}/${origin.stack ?? ''}`
}

/** The logs to evict: all expired ones, then repeatedly the oldest log of the service that uses most space, until the rest fits. */
export function evictions<T extends HeldLog>(logs: readonly T[], bounds: KeptLogSettings, nowMs: number): T[] {
  const isExpired = ({ endedMs }: T): boolean => nowMs - endedMs >= bounds.ageMs
  const evicted = logs.filter(isExpired)
  const newestFirst = logs
    .filter((log) => !isExpired(log))
    .sort((a, b) => b.endedMs - a.endedMs || compareText(a.origin.taskId, b.origin.taskId))
  const owners = [...groupBy(newestFirst, ownerOf).values()].map((own) => ({
    own,
    cost: own.reduce((sum, log) => sum + costOf(log, bounds), 0),
  }))
  let total = owners.reduce((sum, { cost }) => sum + cost, 0)
  while (total > 0) {
    const largest = owners.reduce((most, owner) => (owner.cost >= most.cost ? owner : most))
    if (total <= bounds.sizeBytes && largest.cost <= bounds.sizeBytes * SERVICE_SHARE) break
    const oldest = largest.own.pop()!
    evicted.push(oldest)
    largest.cost -= costOf(oldest, bounds)
    total -= costOf(oldest, bounds)
  }
  return evicted
}
