// The stored schedule and runs of a job. They are kept outside the spec, so that a run or a pause does not count as a deployment.

import type { ServiceSpec } from '../spec.ts'

/** The fields of a service from which the tasks of a run are made. */
export interface RunTemplate {
  readonly spec: ServiceSpec
  readonly specVersion: number
  readonly registryAuth: string
  readonly plainVolumes: readonly string[]
}

export interface ScheduleState {
  /** the cron expression and time zone for which `settledMs` was computed; empty until the leader has seen the schedule */
  readonly key: string
  /** Every due time up to this time has been handled: it has run, is waiting, or is recorded as missed or skipped. */
  readonly settledMs: number
  /** the scheduled time of a run that is waiting for the previous run to end */
  readonly waitingMs?: number | undefined
  readonly pausedBy?: string | undefined
  /** The state comes from a backup or `--force-new-cluster`, so the lost managers may have started runs after `settledMs`. */
  readonly mayBeOutdated?: true | undefined
  /** the template that the current run started with; only set if the service was updated since */
  readonly runTemplate?: RunTemplate | undefined
}

export const RUN_OUTCOMES = ['succeeded', 'failed', 'timed out', 'stopped', 'missed', 'skipped'] as const
export type RunOutcome = (typeof RUN_OUTCOMES)[number]

/** An entry in a job's history: one run, or scheduled times at which no run started. Times are the leader's wall time. */
export interface JobRun {
  readonly number: number
  /** the `jobIteration` of the run's tasks; undefined if no run was started */
  readonly iteration?: number | undefined
  /** the time at which the run was scheduled; undefined if a user or a deployment started the run */
  readonly dueMs?: number | undefined
  /** how many consecutive scheduled times this entry stands for, if more than one; `dueMs` is the last of them */
  readonly times?: number | undefined
  readonly user?: string | undefined
  /** id of the user's request, which may be repeated after an election */
  readonly requestId?: string | undefined
  readonly startedMs?: number | undefined
  readonly endedMs?: number | undefined
  /** how the run has ended; undefined while it is still running */
  readonly outcome?: RunOutcome | undefined
  readonly exitCode?: number | undefined
  readonly reason?: string | undefined
}

export interface JobRuns {
  /** the recorded runs, oldest first */
  readonly history: readonly JobRun[]
  /** the number of runs with each outcome, including the runs that were dropped from `history` */
  readonly totals: Readonly<Partial<Record<RunOutcome, number>>>
  readonly succeededMs?: number | undefined
}
