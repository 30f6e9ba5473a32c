// The answers of /swarmd/jobs. Times are RFC 3339.

import type { RunOutcome } from './records.ts'

export interface JobJson {
  readonly ID: string
  readonly Name: string
  /** `Schedule`, `TimeZone` and `Next` are absent if the job has no schedule */
  readonly Schedule?: string | undefined
  readonly TimeZone?: string | undefined
  /** when the next run is due; absent while the job is paused */
  readonly Next?: string | undefined
  readonly PausedBy?: string | undefined
  /** Set if the schedule is paused because the job's stack is a copy: the name of its source. */
  readonly CopyOf?: string | undefined
  /** The job's runs, newest first. In a list of jobs, only the most recently started run is included. */
  readonly Runs: readonly RunJson[]
}

export interface RunJson {
  readonly Number: number
  /** who started the run: `schedule`, `deployment` or the name of a user */
  readonly By: string
  readonly Due?: string | undefined
  /** how many scheduled times this entry stands for; absent if it is only one */
  readonly Times?: number | undefined
  readonly Started?: string | undefined
  readonly Ended?: string | undefined
  readonly State: RunOutcome | 'running'
  readonly ExitCode?: number | undefined
  readonly Reason?: string | undefined
  /** The `jobIteration` of the run's tasks, by which nodes find the logs that they keep of the run; absent if the run was not started. */
  readonly Iteration?: number | undefined
  /** the tasks that are still stored and have had a container, oldest first; absent in a list of jobs */
  readonly Logs?: readonly RunLogJson[] | undefined
}

export interface RunLogJson {
  readonly TaskID: string
  /** the task's slot number, or its node's host name in a global job; empty if the job has one task at a time */
  readonly Place: string
  readonly TTY: boolean
}
