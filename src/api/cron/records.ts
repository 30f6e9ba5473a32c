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
  /** the expression and zone to which `settledMs` refers; empty until the leader has seen the schedule */
  readonly key: string
  /** Every due time up to this time has been handled: it has run, is waiting, or is recorded as missed or skipped. */
  readonly settledMs: number
  /** a due time whose run starts when the previous run has ended */
  readonly waitingMs?: number | undefined
  readonly pausedBy?: string | undefined
  /** The state comes from a backup or `--force-new-cluster`, so the lost managers may have started runs after `settledMs`. */
  readonly mayBeOutdated?: true | undefined
  /** the template that the current run started with; only set if the service was updated since */
  readonly runTemplate?: RunTemplate | undefined
}

export const RUN_OUTCOMES = ['succeeded', 'failed', 'timed out', 'stopped', 'missed', 'skipped'] as const
export type RunOutcome = (typeof RUN_OUTCOMES)[number]

/** A run, or due times for which no run started. Times are the leader's wall time. */
export interface JobRun {
  readonly number: number
  /** the `jobIteration` of its tasks; undefined: nothing was started */
  readonly iteration?: number | undefined
  /** undefined: a user or a deployment started it */
  readonly dueMs?: number | undefined
  /** how many consecutive due times the entry covers, if more than one; `dueMs` is the last */
  readonly times?: number | undefined
  readonly user?: string | undefined
  /** id of the user's request, which may be repeated after an election */
  readonly requestId?: string | undefined
  readonly startedMs?: number | undefined
  readonly endedMs?: number | undefined
  /** undefined while it runs */
  readonly outcome?: RunOutcome | undefined
  readonly exitCode?: number | undefined
  readonly reason?: string | undefined
}

export interface JobRuns {
  /** oldest first */
  readonly history: readonly JobRun[]
  /** also counts the runs that were dropped from `history` */
  readonly totals: Readonly<Partial<Record<RunOutcome, number>>>
  readonly succeededMs?: number | undefined
}
