// Jobs whose last run has failed or was missed, and jobs whose run makes no progress or does not end.

import { FAILURES_IN_A_LOOP } from '../../api/convergence/failure-series.ts'
import type { JobRun } from '../../api/cron/records.ts'
import { standInOf } from '../../api/hooks/step-job.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { SCHEDULE } from '../../api/settings/schedules.ts'
import { countText } from '../../lib/text/count-text.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { deployedRun, tasksOfIteration } from '../schedules/run-result.ts'
import type { StoreView } from '../store/types.ts'
import { isLive, newest } from '../tasks/slots.ts'
import { lateSlot } from './late-slot.ts'
import { command, type Finding, ofService, oldest } from './problem.ts'
import { oldestLoop, stuck } from './services.ts'
import { failureText, isLoop, loopText, slotConditions } from './slot-conditions.ts'

export function jobProblem(view: StoreView, job: Service, nowMs: number): ProblemJson | undefined {
  // Skip `pre_start` jobs, whose release reports their failures, one-off commands, and jobs that a user has paused.
  if (standInOf(job) || job.schedule?.pausedBy !== undefined) return undefined
  const finding =
    hangingRun(view, job, nowMs) ??
    failed(view, job, nowMs) ??
    stalled(view, job, nowMs) ??
    missed(job) ??
    stuck(job, nowMs)
  return finding && ofService(view, job, finding)
}

/** The recorded runs that have failed or timed out since the last success, oldest first. */
export function failedRuns({ runs }: Service): readonly JobRun[] {
  const history = runs?.history ?? []
  return history
    .slice(history.findLastIndex(({ outcome }) => outcome === 'succeeded') + 1)
    .filter(({ outcome }) => outcome === 'failed' || outcome === 'timed out')
}

function failed(view: StoreView, job: Service, nowMs: number): Finding | undefined {
  const deployed = deployedRun(view, job, nowMs)
  const runs = deployed ? [deployed].filter(({ outcome }) => outcome === 'failed') : failedRuns(job)
  const [first, last] = [runs[0], runs.at(-1)]
  if (!first || !last) return undefined
  const { Name = '' } = job.spec
  const tasks = tasksOfIteration(view, job, last.iteration)
  const task = last.outcome === 'failed' ? newest(tasks.filter(({ status }) => status.state === 'failed')) : undefined
  // A task on a silent node may still be at work, and that node is listed already.
  if (deployed && !task && tasks.some(isUnknown)) return undefined
  return {
    Kind: 'job-failed',
    Severity: 'warning',
    Summary: `run ${last.number} of job ${Name} has ${last.outcome}${runs.length > 1 ? ` (${runs.length} in a row)` : ''}`,
    Cause: task ? failureText(task) : (last.reason ?? ''),
    Advice: `Remove the cause, and run it again with \`${command('job', 'run', Name)}\`.`,
    Command: task ? command('job', 'logs', Name, String(last.number)) : command('job', 'history', Name),
    Since: timeOf(first.endedMs),
  }
}

/** Reports a job whose tasks keep failing or do not start. Such a job may never end as failed, because it can retry or wait forever. */
function stalled(view: StoreView, job: Service, nowMs: number): Finding | undefined {
  const { Name = '' } = job.spec
  const open = slotConditions(view, job, nowMs).filter(({ task }) => isLive(task) && task.status.state !== 'complete')
  const loop = oldestLoop(open.filter(isLoop))
  const waiting = open.filter(({ serving }) => !serving)
  // Report a late start only if no task runs: the tasks of a large job may run one after another on full nodes.
  const late =
    waiting.length < open.length ? undefined : oldest(waiting.flatMap((slot) => lateSlot(view, job, slot, nowMs) ?? []))
  if (!loop && !late) return undefined
  return {
    Kind: 'job-failed',
    Severity: 'warning',
    Summary: `job ${Name} ${loop ? 'keeps failing' : 'does not start'}`,
    Cause: loop ? loopText(loop) : (job.problem?.message ?? late?.cause() ?? ''),
    Advice: 'Remove the cause, or change the job.',
    Command: command('why', '--type', 'service', Name),
    Since: (loop?.series ?? late)?.since ?? '',
  }
}

/** A skipped run is not a problem, because the job's overlap rule asks for it. */
function missed({ spec: { Name = '' }, runs }: Service): Finding | undefined {
  const last = runs?.history.at(-1)
  if (last?.outcome !== 'missed') return undefined
  return {
    Kind: 'job-failed',
    Severity: 'warning',
    Summary: `job ${Name} has missed its last run`,
    Cause: last.reason ?? '',
    Advice: 'Run it now, or wait for its next run.',
    Command: command('job', 'run', Name),
    Since: timeOf(last.dueMs),
  }
}

function timeOf(wallMs: number | undefined): string {
  return wallMs === undefined ? '' : formatTime(wallMs)
}

/** A run counts as hanging when it still runs after this many later runs were due. One such overlap now and then is normal. */
const DUE_TIMES = 3
const LEAST_MS = 60_000
/**
 * After a run has lasted this long, it counts as hanging as soon as one later run was due. Otherwise a hanging nightly job would be
 * reported only after three nights.
 */
const LONG_MS = 3_600_000

function hangingRun(view: StoreView, job: Service, nowMs: number): Finding | undefined {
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
    cause: `it has blocked ${countText(passed, 'scheduled run')}`,
  }
}

/** With the overlap rule `replace`, each due time stops the previous run, so a hanging job shows as a series of stopped runs. */
function neverEnding({ spec, runs }: Service): Hang | undefined {
  const started = (runs?.history ?? []).filter(({ iteration }) => iteration !== undefined)
  const isReplaced = ({ outcome, startedMs = 0, endedMs = 0 }: JobRun, at: number): boolean => {
    // A run was replaced if the next one became due during it. For the newest run, no next one is recorded until its tasks have stopped.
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
