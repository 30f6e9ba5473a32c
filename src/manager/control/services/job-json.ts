// Jobs and their runs as the API shows them.

import type { JobJson, RunJson, RunLogJson } from '../../../api/cron/json.ts'
import type { JobRun } from '../../../api/cron/records.ts'
import type { Service } from '../../../api/objects.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { scheduleProblem } from '../../cron/schedule-checks.ts'
import { scheduleOf } from '../../cron/schedule-of.ts'
import { redactedText } from '../../rbac/scoped-view.ts'
import { deployedRun, tasksOfIteration } from '../../schedules/run-result.ts'
import { nextRunMs } from '../../schedules/schedule-controller.ts'
import type { StoreView } from '../../store/types.ts'
import { asJob } from '../../tasks/job-runs.ts'
import { isGlobal, jobSize } from '../../tasks/service-settings.ts'
import { hasEnded, isOlder } from '../../tasks/slots.ts'
import { copyByLabels } from '../../tasks/stack-copies.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'

/** The job with its whole history of runs. */
export function jobJson(view: StoreView, job: Service, nowMs: number): JobJson {
  const Runs = runsOf(view, job, nowMs).map((run) => ({
    ...runJson(view, job, run),
    Iteration: run.iteration,
    Logs: logsOf(view, job, run),
  }))
  return { ...headOf(view, job, nowMs), Runs: Runs.reverse() }
}

/** The job with only the last run that was started. */
export function jobSummaryJson(view: StoreView, job: Service, nowMs: number): JobJson {
  const last = runsOf(view, job, nowMs).findLast(({ iteration }) => iteration !== undefined)
  return { ...headOf(view, job, nowMs), Runs: last ? [runJson(view, job, last)] : [] }
}

function headOf(view: StoreView, job: Service, nowMs: number): Omit<JobJson, 'Runs'> {
  const schedule = scheduleOf(view, job.spec)
  const CopyOf = schedule && copyByLabels(view, job.spec.Labels)?.Source
  const works = schedule && CopyOf === undefined && scheduleProblem(view, job.spec) === undefined
  return {
    ID: job.id,
    Name: job.spec.Name ?? '',
    Schedule: schedule?.expression.text,
    TimeZone: schedule?.zone,
    Next: timeOf(works ? nextRunMs(job, schedule, nowMs) : undefined),
    PausedBy: job.schedule?.pausedBy,
    CopyOf,
  }
}

function runsOf(view: StoreView, job: Service, nowMs: number): readonly JobRun[] {
  const deployed = deployedRun(view, job, nowMs)
  return [...(job.runs?.history ?? []), ...(deployed ? [deployed] : [])]
}

function runJson(view: StoreView, job: Service, run: JobRun): RunJson {
  const reason = run.outcome ? run.reason : obstacleOf(view, job, run)
  return {
    Number: run.number,
    By: run.user ?? (run.dueMs === undefined ? 'deployment' : 'schedule'),
    Due: timeOf(run.dueMs),
    Times: run.times,
    Started: timeOf(run.startedMs),
    Ended: timeOf(run.endedMs),
    State: run.outcome ?? 'running',
    ExitCode: run.exitCode,
    Reason: reason && redactedText(view, reason, job),
  }
}

/** What a task of the run waits for, such as a node. */
function obstacleOf(view: StoreView, job: Service, { iteration }: JobRun): string | undefined {
  return tasksOfIteration(view, job, iteration).find((task) => !hasEnded(task) && task.status.error !== '')?.status
    .error
}

function logsOf(view: StoreView, job: Service, { iteration }: JobRun): readonly RunLogJson[] {
  const { spec } = asJob(job)
  const isSingle = jobSize(spec).totalCompletions === 1
  return tasksOfIteration(view, job, iteration)
    .filter((task) => task.status.container?.ContainerID && (task.status.state === 'running' || hasEnded(task)))
    .sort((a, b) => (isOlder(a, b) ? -1 : 1))
    .map((task) => ({
      TaskID: task.id,
      Place: isGlobal(spec) ? nodeName(view, task.nodeId) : isSingle ? '' : String(task.slot),
      TTY: task.spec.ContainerSpec?.TTY ?? false,
    }))
}

function timeOf(wallMs: number | undefined): string | undefined {
  return wallMs === undefined ? undefined : formatTime(wallMs)
}
