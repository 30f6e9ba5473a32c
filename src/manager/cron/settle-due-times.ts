// Decides what happens for each due time that has passed: it runs, waits for the previous run, or is recorded as missed or skipped.

import type { ScheduleState } from '../../api/cron/records.ts'
import type { Service } from '../../api/objects.ts'
import { openRun } from '../tasks/job-runs.ts'
import { countDue, lastDueMs } from './due-times.ts'
import { withEndedRun, withoutRun, withStartedRun } from './run-history.ts'
import type { Schedule } from './schedule-of.ts'

export interface Moment {
  readonly nowMs: number
  /** True if a task of an earlier run may still be running. */
  readonly isBusy: boolean
}

/** A run that starts more than this after its due time counts as a catch-up. An election takes much less time. */
const PUNCTUAL_MS = 60_000
/**
 * If the clock is this far behind the last handled due time, it was probably corrected. Due times then count from the new time, as in
 * cronie.
 */
const CORRECTION_MS = 3 * 3_600_000
/** Limit for counting missed due times, because counting iterates over them. */
const MAX_COUNTED = 1_000

/** Returns the service after its passed due times were handled; the same object if nothing changes. */
export function settleDueTimes(service: Service, schedule: Schedule, moment: Moment): Service {
  const settled = withPassedTimes(service, schedule, moment)
  const dueMs = settled.schedule?.waitingMs
  if (dueMs === undefined) return settled
  if (!moment.isBusy && !openRun(settled))
    return withStartedRun(withState(settled, { waitingMs: undefined }), { dueMs }, moment.nowMs)
  if (schedule.overlap !== 'replace') return settled
  return withEndedRun(settled, { outcome: 'stopped', reason: 'the next run was due' }, moment.nowMs)
}

export function withState(service: Service, change: Partial<ScheduleState>): Service {
  return { ...service, schedule: { key: '', settledMs: 0, ...service.schedule, ...change } }
}

/** If a due run is waiting for the end of the previous run, records it as skipped. */
export function withoutWaiting(service: Service, reason: string): Service {
  const dueMs = service.schedule?.waitingMs
  if (dueMs === undefined) return service
  return withoutRun(withState(service, { waitingMs: undefined }), { outcome: 'skipped', dueMs, reason })
}

function withPassedTimes(service: Service, schedule: Schedule, { nowMs, isBusy }: Moment): Service {
  const { settledMs, pausedBy, mayBeOutdated } = service.schedule!
  if (pausedBy !== undefined || service.stopped) return service
  if (settledMs > nowMs + CORRECTION_MS) return withState(service, { settledMs: nowMs })
  const dueMs = lastDueMs(schedule, settledMs, nowMs)
  if (dueMs === undefined) return mayBeOutdated ? withState(service, { mayBeOutdated: undefined }) : service
  const next = withState(service, { settledMs: dueMs, mayBeOutdated: undefined })
  const isLate = nowMs - dueMs > PUNCTUAL_MS
  if (mayBeOutdated) return withMissed(next, schedule, settledMs, dueMs, 'the cluster was restored to an earlier state')
  const isMissed = isLate && schedule.catchUp === 'none'
  const accounted = withMissed(
    next,
    schedule,
    settledMs,
    isMissed ? dueMs : dueMs - 1,
    'the cluster had no working leader',
  )
  // After the clock was set back, the same due time can pass twice. It must not start a second run.
  const hasRun = service.runs?.history.some((run) => run.dueMs === dueMs && run.iteration !== undefined)
  if (isMissed || hasRun || service.schedule?.waitingMs === dueMs) return accounted
  const reason = 'the previous run had not ended'
  // With the overlap rule `forbid`, skip the run while the previous one is still going. A late run waits instead, because the previous run
  // may have ended during the outage without its node having reported that yet.
  if (schedule.overlap === 'forbid' && !isLate && (isBusy || openRun(service)))
    return withoutRun(withoutWaiting(accounted, reason), { outcome: 'skipped', dueMs, reason })
  return withState(withoutWaiting(accounted, reason), { waitingMs: dueMs })
}

function withMissed(service: Service, schedule: Schedule, afterMs: number, untilMs: number, reason: string): Service {
  const dueMs = lastDueMs(schedule, afterMs, untilMs)
  if (dueMs === undefined) return service
  return withoutRun(service, { outcome: 'missed', dueMs, reason }, countDue(schedule, afterMs, untilMs, MAX_COUNTED))
}
