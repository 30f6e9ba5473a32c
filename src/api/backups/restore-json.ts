// The body and the answer of `POST /swarmd/backups/restores/create`. The volumes then show the progress (api/volumes/json.ts).

export interface RestoreRequest {
  /** a stack, a volume, or `node/volume` */
  readonly Name?: string
  /** `Name` is a stack, even if a volume has the same name. */
  readonly IsStack?: boolean
  /** At most one of: the latest time (RFC 3339), the least age on the leader's clock, and 8 to 64 digits of a snapshot's id. */
  readonly At?: string
  readonly AgoMs?: number
  readonly Snapshot?: string
  /** the name of a new volume that gets the data */
  readonly To?: string
  /** For admins: the id of the other cluster whose snapshots are taken. */
  readonly Cluster?: string
  /** Restores only the named volumes: not those that were backed up at the same moment, and none of `RestoreJson.Folders`. */
  readonly Only?: boolean
  /** The ids of the snapshots that the user has agreed to. The request is refused if it would take any other. Required if the plan has `Folders`. */
  readonly Agreed?: readonly string[]
  /** Restores volumes again that were just restored from the same snapshots. */
  readonly Force?: boolean
  readonly DryRun?: boolean
  /** Takes what is readable of a damaged snapshot. */
  readonly Partial?: boolean
}

export interface RestoreJson {
  /** `begun`, or `planned` in a dry run. `running` and `done` say that an earlier request has asked for the same. */
  readonly State: 'planned' | 'begun' | 'running' | 'done'
  readonly Volumes: readonly RestoredVolumeJson[]
  /** the names of those `Volumes` that the request has not named */
  readonly Unnamed: readonly string[]
  /** those of `Unnamed` that are folders or files of a node, and that no label has included in the backups; absent if there are none */
  readonly Folders?: readonly string[]
  /** what the user may not expect, such as a volume that is left as it is */
  readonly Notes: readonly string[]
}

export interface RestoredVolumeJson {
  /** the ids of the volume's record and of its restore; empty in a dry run */
  readonly ID: string
  readonly RestoreID: string
  /** `node/name`, or only the name if no node has the volume */
  readonly Name: string
  readonly Snapshot: string
  readonly TakenAt: string
  readonly SizeBytes: number
}

/** The answer of `POST /swarmd/backups/restores/stop`, whose body has `Name` and `IsStack`. */
export interface RestoreStopJson {
  readonly Stopped: readonly string[]
  /** how to get back the data that the restore has deleted */
  readonly Notes?: readonly string[]
}
