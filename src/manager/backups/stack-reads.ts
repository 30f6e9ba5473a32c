// Decides when a run reads the volumes of a stack, and for how long it holds back the stack's migrations (tasks/backup-hold.ts). The
// volumes are read in one go, and all of them again if a migration has outdated one, so that they are close in time. Pure.

import type { BackupRun, StackRead } from '../../api/backups/records.ts'
import type { Volume } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { endOfHold } from '../tasks/backup-hold.ts'
import { recordedStacks } from '../volumes/records/volume-users.ts'
import { coverageOf } from './coverage.ts'
import { stacksOf } from './match-snapshots.ts'
import { migratingStacks, stackMigratedSince } from './migrated-since.ts'
import { backupOf } from './repository.ts'

/** The first read may have to upload everything, and releases shall not wait for that. */
const FIRST_HOLD_MS = 60_000
/** A later read uploads only changes, and has to succeed however often releases come. */
const LATER_HOLD_MS = 30 * 60_000
/** how long before its end a hold is renewed */
const RENEWAL_MS = 5_000
/** No stack is held for another's wait or read of this length. It ends before a renewal, so the time that a release has named stays true. */
export const LONG_MS = FIRST_HOLD_MS - 2 * RENEWAL_MS

/** The volumes of one stack, or those of one node that belong to no stack. */
export interface Batch {
  readonly stack: string
  /** the smallest first, so that the moments at which they are read lie closest together */
  readonly volumes: readonly Volume[]
  readonly nodeIds: readonly string[]
}

/** Stacks that span nodes come first, while all their nodes are free at the same time. */
export function batchesOf(view: StoreView, volumes: readonly Volume[]): readonly Batch[] {
  const stackOrNode = (volume: Volume): string => stackOf(view, volume) || `/${volume.nodeId}`
  return [...groupBy(volumes, stackOrNode)]
    .sort(([a], [b]) => compareText(a, b))
    .map(([, own]) => ({
      stack: stackOf(view, own[0]!),
      volumes: own.toSorted((a, b) => (a.sizeBytes ?? 0) - (b.sizeBytes ?? 0) || compareText(a.id, b.id)),
      nodeIds: [...new Set(own.map(({ nodeId }) => nodeId))].sort(compareText),
    }))
    .sort((a, b) => Number(b.nodeIds.length > 1) - Number(a.nodeIds.length > 1))
}

/** A volume that several stacks use is read with one of them. Empty text: no stack. */
export function stackOf(view: StoreView, volume: Volume): string {
  return [...stacksOf(view, volume), ...recordedStacks(volume)].find(Boolean) ?? ''
}

export function readOf({ reads }: BackupRun, stack: string): StackRead | undefined {
  return reads?.find((read) => read.stack === stack)
}

/** The record of a read that begins now. Only after a migration does it include the volumes that a retry finds stored. */
export function begunRead(
  view: StoreView,
  run: BackupRun,
  batch: Batch,
  isOutdated: boolean,
  nowMs: number,
): StackRead {
  const count = (readOf(run, batch.stack)?.count ?? 0) + 1
  return {
    ...held(view, batch, count === 1 ? FIRST_HOLD_MS : LATER_HOLD_MS, nowMs),
    count,
    index: isOutdated ? view.index : 0,
  }
}

/**
 * The record that makes a retry read the rest of a stack, once it has stored all that had failed; undefined if that is not due. So a volume
 * that keeps failing does not pause the others each time.
 */
export function widenedRead(view: StoreView, run: BackupRun, batch: Batch): StackRead | undefined {
  const read = readOf(run, batch.stack)
  if (run.cause !== 'retry' || !read?.count || read.index > 0) return undefined
  const backups = batch.volumes
    .flatMap(({ id }) => view.get('volume', id) ?? [])
    .filter((volume) => coverageOf(view, volume).kind === 'due')
    .map((volume) => backupOf(view, volume))
  if (backups.some((backup) => backup?.failure)) return undefined
  const indexes = backups.flatMap((backup) => (backup?.stored?.runId === run.id ? backup.stored.index : []))
  return indexes.length > 0 ? { ...read, index: Math.min(...indexes) } : undefined
}

/** The record that keeps a further migration from starting while the run waits for one; undefined if the present one does that. */
export function awaitedRead(view: StoreView, run: BackupRun, batch: Batch, nowMs: number): StackRead | undefined {
  const read = readOf(run, batch.stack)
  const next = { count: 0, index: 0, ...read, ...held(view, batch, FIRST_HOLD_MS, nowMs) }
  return read && lasts(read, nowMs) && read.heldStacks.length >= next.heldStacks.length ? undefined : next
}

/**
 * The record during a long wait; undefined if the present one will do. It holds only a stack that migrates, whose next release has to wait
 * for that anyway.
 */
export function loosenedRead(view: StoreView, read: StackRead, nowMs: number): StackRead | undefined {
  if (read.holdMs === 0) return undefined
  const heldStacks = read.heldStacks.filter((stack) => stackMigratedSince(view, stack, Infinity))
  if (heldStacks.length === 0) return { ...read, holdMs: 0 }
  if (lasts(read, nowMs) && heldStacks.length === read.heldStacks.length) return undefined
  return { ...read, heldStacks, heldAt: formatTime(nowMs), holdMs: FIRST_HOLD_MS }
}

function lasts(read: StackRead, nowMs: number): boolean {
  return endOfHold(read, nowMs) - nowMs > RENEWAL_MS
}

function held(
  view: StoreView,
  { stack, volumes }: Batch,
  holdMs: number,
  nowMs: number,
): Omit<StackRead, 'count' | 'index'> {
  const heldStacks = [...new Set([stack, ...volumes.flatMap((volume) => migratingStacks(view, volume))])]
    .filter(Boolean)
    .sort(compareText)
  return { stack, heldStacks, heldAt: formatTime(nowMs), holdMs }
}
