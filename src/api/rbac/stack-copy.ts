// A copy is a stack that `--data-from` has created on another stack's data. The stack's record marks it, so the mark outlasts each
// deployment, and `down`.

import type { ServiceSpec } from '../spec.ts'

export interface StackCopy {
  /** the stack whose data it has got last */
  readonly Source: string
  /** RFC 3339 */
  readonly CreatedAt: string
  /** whether its tasks may reach anything outside the copy */
  readonly AllowsOutside: boolean
  /** the last request for the source's data */
  readonly Fill: CopyFill
}

export interface CopyFill {
  /** the id of the restore in the volumes' records */
  readonly ID: string
  /** the store's index at the request */
  readonly BaseIndex: number
  /** No release of the stack starts a service while it is `running`, or if it has `failed` and the copy has no whole data. */
  readonly State: 'running' | 'done' | 'failed'
  /** why it has failed */
  readonly Error?: string | undefined
  /** whether the copy has the whole data of this or an earlier fill; false while the nodes switch from one to the other */
  readonly HasData: boolean
  readonly Pairs: readonly DataPair[]
}

/** A volume or folder of the copy, and the one of the source that has the same service, path and slot. */
export interface DataPair {
  /** the service's name without the stack's */
  readonly Service: string
  readonly Slot: number
  /** the path in the container */
  readonly Target: string
  /** the source's volume or folder, and its node's name */
  readonly From: string
  readonly FromNode: string
  /** the copy's volume or folder, and its node's name */
  readonly To: string
  readonly ToNode: string
  /** -1 if unknown */
  readonly SizeBytes: number
  /** Only for data from a backup. */
  readonly Snapshot?: string | undefined
  /** when the data was read (RFC 3339); absent until the source's own volume has been read */
  readonly TakenAt?: string | undefined
}

/** The body of `POST /swarmd/stacks/{id}/copy`. */
export interface DataFromRequest {
  readonly Source?: string
  /** the services that are about to be deployed */
  readonly Services?: readonly ServiceSpec[]
  /** At most one of these takes the data from the backups, as in `RestoreRequest`. */
  readonly At?: string
  readonly AgoMs?: number
  readonly Snapshot?: string
  /** Fills a copy that has data already, and keeps its former data. */
  readonly Replace?: boolean
  /** Absent: as it was, and false for a new copy. */
  readonly AllowsOutside?: boolean
  readonly DryRun?: boolean
}

export interface DataFromJson {
  /** `begun`, or `planned` in a dry run. `running`: an earlier request is under way. `kept`: the copy has data, which stays. */
  readonly State: 'planned' | 'begun' | 'running' | 'kept'
  readonly Pairs: readonly DataPair[]
  /** what has no partner, and what else the user may not expect */
  readonly Notes: readonly string[]
}

/** The body of `POST /swarmd/stacks/{id}/copy/update`. */
export interface CopyUpdateRequest {
  readonly AllowsOutside?: boolean
}
