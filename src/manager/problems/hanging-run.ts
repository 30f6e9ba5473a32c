// A scheduled job whose run does not end, so that its due times pass without a result.

import { FAILURES_IN_A_LOOP } from '../../api/convergence/failure-series.ts'
import type { JobRun } from '../../api/cron/records.ts'
import type { Service } from '../../api/objects.ts'
import { SCHEDULE } from '../../api/settings/schedules.ts'
import { countText } from '../../lib/text/count-text.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { command, type Finding } from './problem.ts'

/** A run counts as hanging after it has outlasted this many due times. Outlasting one now and then is normal. */
const DUE_TIMES = 3
const LEAST_MS = 60_000
/** After a run has lasted this long, one missed due time is enough. Otherwise a nightly job would hang for three nights. */
const LONG_MS = 3_600_000

export function hangingRun(view: StoreView, job: Service, nowMs: number): Finding | undefined {
  const { Name = '' } = job.spec
  const history = job.runs?.history ?? []
  const last = history.findLast(({ iteration }) => iteration !== undefined)
  if (!job.schedule || last?.startedMs === undefined) return undefined
  const found = outlasting(view, job, last, nowMs - last.startedMs) ?? neverEnding(job)
  return (
    found && {
      Kind: 'job-failed',
      Severity: 'warning',
      Summary: found.summary,
      Cause: found.cause,
      Advice: `Read what it printed last. If it hangs, end it with \`${command('job', 'stop', Name)}\`, and set ${SCHEDULE.timeout.label}; if it needs the time, schedule it less often.`,
      Command: command('job', 'logs', Name, String(last.number)),
      Since: formatTime(found.sinceMs ?? last.startedMs),
    }
  )
}

interface Hang {
  readonly summary: string
  readonly cause: string
  readonly sinceMs?: number | undefined
}

function outlasting(view: StoreView, job: Service, run: JobRun, runsMs: number): Hang | undefined {
  const history = job.runs?.history ?? []
  const skipped = history.filter(({ number, outcome }) => number > run.number && outcome === 'skipped')
  const passed = skipped.reduce((sum, { times = 1 }) => sum + times, job.schedule?.waitingMs === undefined ? 0 : 1)
  const usualMs = Math.max(0, ...history.filter(({ outcome }) => outcome === 'succeeded').map(durationMs))
  if (passed < (runsMs < LONG_MS ? DUE_TIMES : 1) || runsMs < Math.max(LEAST_MS, 2 * usualMs)) return undefined
  // A run that keeps failing or does not start is reported by a more specific problem.
  const works = view
    .tasksOfService(job.id)
    .some(({ status, failures = 0 }) => status.state === 'running' && failures < FAILURES_IN_A_LOOP)
  if (run.outcome !== undefined || !works) return undefined
  return {
    summary: `run ${run.number} of job ${job.spec.Name} does not end`,
    cause: `it has kept ${countText(passed, 'due time')} from running`,
  }
}

/** With the overlap rule `replace`, each due time stops the previous run, so a hanging job shows as a series of stopped runs. */
function neverEnding({ spec, runs }: Service): Hang | undefined {
  const started = (runs?.history ?? []).filter(({ iteration }) => iteration !== undefined)
  const isReplaced = ({ outcome, startedMs = 0, endedMs = 0 }: JobRun, at: number): boolean => {
    // A run was replaced if the next one became due during it. The newest run has no next one until its tasks have stopped.
    const { dueMs = startedMs } = started[at + 1] ?? {}
    return outcome === undefined || (outcome === 'stopped' && dueMs >= startedMs && dueMs <= endedMs)
  }
  const series = started.slice(started.findLastIndex((run, at) => !isReplaced(run, at)) + 1)
  const stopped = series.length - 1
  if (stopped < DUE_TIMES) return undefined
  return {
    summary: `the runs of job ${spec.Name} do not end in time`,
    cause: `the last ${stopped} were stopped when the next one was due`,
    sinceMs: series[0]?.startedMs,
  }
}

function durationMs({ startedMs = 0, endedMs = startedMs }: JobRun): number {
  return endedMs - startedMs
}
