// Starts, ends and records the runs of a job: each function returns the changed service. Pure.

import type { JobRun, JobRuns, RunOutcome } from '../../api/cron/records.ts'
import { LIMITS } from '../../api/limits.ts'
import type { Service } from '../../api/objects.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { keptRuns, openRun } from '../tasks/job-runs.ts'

export type RunEnd = Pick<JobRun, 'exitCode' | 'reason'> & { readonly outcome: RunOutcome }

const NO_RUNS: JobRuns = { history: [], totals: {} }

/** Starts a run. Its record and the job's new iteration are stored in one change, so a new leader never sees one without the other. */
export function withStartedRun(
  service: Service,
  cause: Pick<JobRun, 'dueMs' | 'user' | 'requestId'>,
  nowMs: number,
): Service {
  const iteration = (service.jobStatus?.iteration ?? 0) + 1
  const started = withRun(withoutTemplate(service), { ...cause, iteration, startedMs: nowMs })
  return { ...started, jobStatus: { iteration, lastExecution: formatTime(nowMs) } }
}

/** Ends the open run. A scheduled job then gets no task until its next run. */
export function withEndedRun(service: Service, end: RunEnd, nowMs: number): Service {
  const { runs, jobStatus, schedule } = service
  const open = openRun(service)
  if (!open || !runs) return service
  const history = runs.history.map((run) => (run === open ? { ...run, ...end, endedMs: nowMs } : run))
  return {
    ...withoutTemplate(service),
    runs: { ...counted(runs, end.outcome, 1), history, ...(end.outcome === 'succeeded' && { succeededMs: nowMs }) },
    jobStatus: schedule && jobStatus ? { ...jobStatus, isIdle: true } : jobStatus,
  }
}

/**
 * Records due times at which no run starts. Consecutive due times with the same outcome and reason share one history entry, so that they do
 * not push runs out of the history.
 */
export function withoutRun(
  service: Service,
  entry: { readonly outcome: 'missed' | 'skipped'; readonly dueMs: number; readonly reason: string },
  times = 1,
): Service {
  const runs = counted(service.runs ?? NO_RUNS, entry.outcome, times)
  const last = runs.history.at(-1)
  if (last?.outcome !== entry.outcome || last.reason !== entry.reason)
    return withRun({ ...service, runs }, { ...entry, ...(times > 1 && { times }) })
  const joined = { ...last, dueMs: entry.dueMs, times: (last.times ?? 1) + times }
  return { ...service, runs: { ...runs, history: runs.history.with(-1, joined) } }
}

export function withRun(service: Service, run: Omit<JobRun, 'number'> & { readonly number?: number }): Service {
  const runs = service.runs ?? NO_RUNS
  const all = [...runs.history, { number: nextRunNumber(service), ...run }]
  const kept = keptRuns(all)
  const dropped = all.length > LIMITS.jobRuns ? all.find((one) => !kept.includes(one)) : undefined
  return { ...service, runs: { ...runs, history: all.filter((one) => one !== dropped) } }
}

export function withoutTemplate(service: Service): Service {
  const { schedule } = service
  return schedule?.runTemplate ? { ...service, schedule: { ...schedule, runTemplate: undefined } } : service
}

export function nextRunNumber({ runs }: Service): number {
  return (runs?.history.at(-1)?.number ?? 0) + 1
}

function counted(runs: JobRuns, outcome: RunOutcome, times: number): JobRuns {
  return { ...runs, totals: { ...runs.totals, [outcome]: (runs.totals[outcome] ?? 0) + times } }
}
