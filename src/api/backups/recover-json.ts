// The request `POST /swarmd/backups/recover`, and its answer: one RecoverLine in each line.

import type { RepositoryAccess } from './repository-access.ts'

export interface RecoverRequest {
  /** with the user's password */
  readonly Access?: RepositoryAccess
  /** opens the states that the password of `Access` does not */
  readonly OldPassword?: string
  /** The state must not be newer than this (RFC 3339). */
  readonly At?: string
  /** the id of the state's snapshot, or its beginning */
  readonly Snapshot?: string
  /** the writer of the state, if the repository has several clusters */
  readonly Cluster?: string
  readonly Rehearsal?: boolean
  /** also load the images that only a worker has vouched for */
  readonly TrustWorkers?: boolean
  readonly ListenAddr?: string
  readonly AdvertiseAddr?: string
  readonly DataPathAddr?: string
  readonly Availability?: string
}

/** The last line is `Error` or `Recovered`. */
export type RecoverLine =
  | { readonly Progress: string }
  | { readonly Warning: string }
  | { readonly Error: string }
  | { readonly Recovered: RecoveredJson }

export interface RecoveredJson {
  readonly NodeID: string
  /** RFC 3339 */
  readonly StateTakenAt: string
  readonly Rehearsal: boolean
  /** An earlier request has recovered the cluster. */
  readonly IsRepeated: boolean
  /** the volumes that are not restored yet */
  readonly Restoring: readonly { readonly Name: string; readonly TakenAt: string }[]
  /** Each is a text for users that says what to do. */
  readonly Unplaced: readonly string[]
  readonly Notices: readonly string[]
  readonly FailedImages: readonly string[]
}
