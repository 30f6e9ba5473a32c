// Decides when the next run starts: at a user's request, by the schedule, as the retry of a failed run, or after `stack promote`.

import type { BackupRun, RepositoryRecord } from '../../api/backups/records.ts'
import type { Repository } from '../../api/objects.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { backupTiming } from '../cron/backup-timing.ts'
import { nextDueMs } from '../cron/due-times.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { endOfWait, isFromTheFuture } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { copyOf } from '../tasks/stack-copies.ts'
import { historyOf } from '../volumes/records/history.ts'

/** A run replaces the results of the last one, so a client that follows the last one gets this long to read them. */
const GAP_MS = 1_000
/** A retry may pause containers again, so the delay grows fast. */
const RETRY_MS = { first: 60_000, max: 6 * 3_600_000, growth: 4 }

export interface NextRun {
  readonly cause: BackupRun['cause']
  /** wall time; may lie in the past */
  readonly atMs: number
}

/** The run that follows the last one; undefined if only a user can cause one. All due times that were missed get one run together. */
export function nextRun(view: StoreView, repository: Repository, nowMs: number): NextRun | undefined {
  const { run, requestedRunId, recovery } = repository
  if (recovery?.isRehearsal) return undefined
  const after = (delayMs: number): number => (run?.endedAt ? endOfWait(parseTime(run.endedAt), delayMs, nowMs) : 0)
  if (requestedRunId) return { cause: 'user', atMs: after(GAP_MS) }
  const dueMs = scheduledMs(view, repository, nowMs)
  if (dueMs !== undefined && dueMs > nowMs && run?.hasFailed === false && hasPromotedStack(view, run))
    return { cause: 'promotion', atMs: after(GAP_MS) }
  const retryMs = run?.hasFailed ? after(backoffMs(RETRY_MS, run.retries)) : Infinity
  if (dueMs !== undefined && dueMs <= Math.max(retryMs, nowMs))
    return { cause: 'schedule', atMs: Math.max(dueMs, after(GAP_MS)) }
  return retryMs < Infinity ? { cause: 'retry', atMs: retryMs } : undefined
}

/** No backup has the data of such a stack, and a restore of the cluster would make it a copy again. */
function hasPromotedStack(view: StoreView, { copies = [] }: BackupRun): boolean {
  return copies.some((stack) => !copyOf(view, stack) && view.servicesOfStack(stack).length > 0)
}

/** The first due time that no run has served. */
export function scheduledMs(view: StoreView, { servedUntilMs }: Repository, nowMs: number): number | undefined {
  const timing = backupTiming(view.cluster()?.spec.Labels)
  if (!timing) return undefined
  // A clock that was ahead must not stop the backups until its time comes.
  return isFromTheFuture(servedUntilMs, nowMs) ? nowMs : nextDueMs(timing, servedUntilMs)
}

/** The change that starts a run. */
export function startedRun(
  view: StoreView,
  { run: last, requestedRunId, requestedRepair, servedUntilMs }: Repository,
  cause: BackupRun['cause'],
  { nowMs, random }: ReconcileContext,
): Partial<RepositoryRecord> {
  const failed = cause === 'retry' ? last : undefined
  const completed = cause === 'promotion' ? last : failed
  const own = last?.history === historyOf(view) ? last : undefined
  const previous = own?.number ? { id: own.id, number: own.number, startedAt: own.startedAt } : own?.previous
  const run: BackupRun = {
    id: requestedRunId ?? random.id(),
    number: 0,
    cause,
    retries: failed ? failed.retries + 1 : 0,
    fromIndex: completed?.fromIndex ?? view.index,
    history: historyOf(view),
    ...(previous && { previous }),
    ...(requestedRunId && requestedRepair && { repair: requestedRepair }),
    startedAt: formatTime(nowMs),
    endedAt: '',
    hasFailed: false,
    steps: {},
  }
  return {
    run,
    requestedRunId: undefined,
    requestedRepair: undefined,
    servedUntilMs: completed ? servedUntilMs : nowMs,
  }
}
