// Jobs whose last run has failed or was missed, and jobs whose run makes no progress or does not end.

import type { JobRun } from '../../api/cron/records.ts'
import type { Service } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { deployedRun, tasksOfIteration } from '../schedules/run-result.ts'
import type { StoreView } from '../store/types.ts'
import { isLive, newest } from '../tasks/slots.ts'
import { failureText, loopText } from './failure-text.ts'
import { hangingRun } from './hanging-run.ts'
import { lateSlot } from './late-slot.ts'
import { command, type Finding, ofService, oldest } from './problem.ts'
import { oldestLoop, stuck } from './services.ts'
import { isLoop, slotConditions } from './slot-conditions.ts'

export function jobProblem(view: StoreView, job: Service, nowMs: number): ProblemJson | undefined {
  // Skip `pre_start` jobs, whose failures are reported for their release, and jobs that a user has paused.
  if (job.preStartOf || job.schedule?.pausedBy !== undefined) return undefined
  const finding =
    hangingRun(view, job, nowMs) ?? failed(view, job) ?? stalled(view, job, nowMs) ?? missed(job) ?? stuck(job, nowMs)
  return finding && ofService(view, job, finding)
}

/** The recorded runs that have failed or timed out since the last success, oldest first. */
export function failedRuns({ runs }: Service): readonly JobRun[] {
  const history = runs?.history ?? []
  return history
    .slice(history.findLastIndex(({ outcome }) => outcome === 'succeeded') + 1)
    .filter(({ outcome }) => outcome === 'failed' || outcome === 'timed out')
}

function failed(view: StoreView, job: Service): Finding | undefined {
  const deployed = deployedRun(view, job)
  const runs = deployed ? [deployed].filter(({ outcome }) => outcome === 'failed') : failedRuns(job)
  const [first, last] = [runs[0], runs.at(-1)]
  if (!first || !last) return undefined
  const { Name = '' } = job.spec
  const tasks = tasksOfIteration(view, job, last.iteration)
  const task = last.outcome === 'failed' ? newest(tasks.filter(({ status }) => status.state === 'failed')) : undefined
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
