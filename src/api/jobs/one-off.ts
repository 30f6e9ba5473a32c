// A one-off command of `swarmctl run`. Managers store it as a job with one task. The job exists only while its client renews the lease.

import type { StandsFor } from '../hooks/step-job.ts'
import type { MountSpec } from '../spec.ts'

/** How long the job outlives the last renewal of its lease. */
export const ONE_OFF_LEASE_MS = 30_000
export const ONE_OFF_RENEW_MS = 5_000

/** What a worker needs to know about a one-off command beyond its spec. */
export interface OneOffTask {
  /** rows and columns with which its terminal begins */
  readonly consoleSize?: readonly number[]
  /** the sources of the mounts that only the command has; its replica gets no claim on them */
  readonly addedSources?: readonly string[]
}

export interface OneOff {
  readonly task: OneOffTask
  readonly standsFor: StandsFor
  /** when the client last renewed the lease, by the leader's clock (RFC 3339) */
  readonly renewedAt: string
  /** The client is attached to the container, which may start now. */
  readonly mayStart?: true
  /** The job's only task has been created. The job gets no second task, even if the first is deleted from the store. */
  readonly hasTask?: true
}

/** The body of `POST /swarmd/services/{id}/one-offs/create`. */
export interface OneOffRequest {
  readonly Cmd?: readonly string[]
  /** replaces the entrypoint of the service and of its image; `['']` means none */
  readonly Entrypoint?: readonly string[]
  /** Runs the service's own command instead of `Cmd`. */
  readonly HasDefaultCmd?: boolean
  /** adds to the service's variables */
  readonly Env?: readonly string[]
  readonly User?: string
  readonly WorkingDir?: string
  /** Gives the container the service's host name, without a DNS record, unless it would hide the service's server. */
  readonly HasHostname?: boolean
  /** further mounts; each replaces the service's mount at its target */
  readonly Mounts?: readonly MountSpec[]
  /** the node that has the paths of `Mounts` */
  readonly NodeID?: string
  readonly Tty?: boolean
  /** rows and columns */
  readonly ConsoleSize?: readonly number[]
  readonly OpenStdin?: boolean
}

/** The answer to `GET /swarmd/one-offs/{id}`. */
export interface OneOffJson {
  /**
   * - `waiting`: the task has no node
   * - `preparing`: its node pulls the image and creates the container
   * - `created`: the client may attach to the container, and start it
   * - `exited`: the command has ended with `ExitCode`
   * - `failed`: the command could not start, or its outcome is unknown
   */
  readonly State: 'waiting' | 'preparing' | 'created' | 'running' | 'exited' | 'failed'
  /** why the task waits or has failed, which data it lacks, or what the exit code does not say; empty otherwise */
  readonly Reason: string
  readonly ExitCode?: number
}

/** The answer to `GET /swarmd/one-offs/{id}/output`, which comes when the attached stream has ended. */
export interface OneOffOutputJson {
  readonly IsComplete: boolean
}
