// The answers of /swarmd/jobs. Times are RFC 3339.

import type { RunOutcome } from './records.ts'

export interface JobJson {
  readonly ID: string
  readonly Name: string
  /** the following three are absent without a schedule */
  readonly Schedule?: string | undefined
  readonly TimeZone?: string | undefined
  /** absent while the job is paused */
  readonly Next?: string | undefined
  readonly PausedBy?: string | undefined
  /** Newest first. A list of jobs has only the last run that was started. */
  readonly Runs: readonly RunJson[]
}

export interface RunJson {
  readonly Number: number
  /** `schedule`, `deployment` or a user */
  readonly By: string
  readonly Due?: string | undefined
  /** how many due times the entry covers, if more than one */
  readonly Times?: number | undefined
  readonly Started?: string | undefined
  readonly Ended?: string | undefined
  readonly State: RunOutcome | 'running'
  readonly ExitCode?: number | undefined
  readonly Reason?: string | undefined
  /** the `jobIteration` of its tasks, by which nodes find their kept logs; absent if the run was not started */
  readonly Iteration?: number | undefined
  /** the tasks that are still stored and have had a container, oldest first; absent in a list of jobs */
  readonly Logs?: readonly RunLogJson[] | undefined
}

export interface RunLogJson {
  readonly TaskID: string
  /** the slot or node; empty if the job has one task at a time */
  readonly Place: string
  readonly TTY: boolean
}
