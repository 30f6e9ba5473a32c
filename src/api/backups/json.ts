// The requests and answers below /swarmd/backups that set the repository, follow a run and list snapshots.

import type { StepName } from './records.ts'
import type { RepositoryAccess } from './repository-access.ts'
import type { SnapshotMark, SnapshotSubject } from './snapshot-tags.ts'
import type { StateKeys } from './state-keys.ts'

export interface RepositoryRequest {
  /** with the user's password, which the cluster does not store */
  readonly Access: RepositoryAccess
  readonly Keys: StateKeys
}

export interface RepositoryJson {
  readonly ID: string
  /** without a password */
  readonly Address: string
  readonly IsNew: boolean
  /** RFC 3339; absent without a schedule */
  readonly NextRunAt?: string
  /** Set if the repository has states of this cluster, and the password may differ from the one that opens them. */
  readonly HasOtherPassword?: true
  /** the nodes that cannot use the repository */
  readonly Problems: readonly NodeProblemJson[]
  /** the data that no run can store */
  readonly LeftOut: readonly RunVolumeJson[]
  /** absent in the answer of 0.9.0 */
  readonly Folders?: readonly FolderJson[]
}

/** A folder or file of a node that backups include. */
export interface FolderJson {
  readonly Node: string
  readonly Name: string
  readonly Services: readonly string[]
  /** whether no label includes it */
  readonly ByDefault: boolean
  /** absent if the node has not measured it */
  readonly SizeBytes?: number
  /** Set if the node has stopped counting. */
  readonly IsLowerBound?: true
  /** Set if it is too large for the default, so that a label has to include or exclude it. */
  readonly NeedsChoice?: true
}

/** The answer of `GET /swarmd/backups/password`. The files open only with the user's password. */
export interface PasswordJson {
  readonly SealedIdentity: string
  readonly SealedPasswords?: string
  /** whether an earlier password still opens the repository */
  readonly HasReplacedKey: boolean
}

export interface PasswordChangeJson {
  /** the id of the backup run that completes the change */
  readonly ID: string
  /** the keys that stay, apart from the new password's and the nodes' */
  readonly OtherKeyIDs: readonly string[]
}

/** The body of `POST /swarmd/backups/password`, which answers with a PasswordChangeJson. */
export interface PasswordRequest {
  readonly Password: string
  readonly NewPassword: string
  /** for the new password */
  readonly Keys: StateKeys
  /** the `SealedIdentity` that `Password` has opened */
  readonly Replaces: string
}

export interface NodeProblemJson {
  readonly Node: string
  readonly Message: string
}

export interface RunsJson {
  /** the id of the run that a user has asked for, until it starts */
  readonly RequestedID?: string
  /** the current or the last run */
  readonly Run?: RunJson
}

export interface RunJson {
  readonly ID: string
  readonly StartedAt: string
  /** empty while the run lasts */
  readonly EndedAt: string
  readonly Failed: boolean
  /** why the run could store nothing */
  readonly Error?: string
  /** which earlier snapshots the run has found missing */
  readonly Loss?: string
  readonly Volumes: readonly RunVolumeJson[]
  /** the steps that have ended */
  readonly Steps: readonly { readonly Name: StepName; readonly Failed: boolean; readonly Message: string }[]
}

export interface RunVolumeJson {
  /** a volume's name, the source of a bind mount, or `service:path` for an anonymous volume */
  readonly Name: string
  readonly Node: string
  /** `skipped` is no failure: backups cannot cover the volume, or it is being restored. */
  readonly State: 'pending' | 'stored' | 'failed' | 'skipped'
  /** why it waits, has failed or was skipped */
  readonly Reason?: string
  readonly Snapshot?: {
    readonly ID: string
    readonly SizeBytes: number
    readonly AddedBytes: number
    readonly PauseMs: number
    /** whether the snapshot is empty, and an earlier one was not */
    readonly IsEmptied?: true
  }
}

/** A snapshot whose own file is damaged. */
export interface UnreadableJson {
  readonly ID: string
  readonly Kind: 'unreadable'
}

export interface SnapshotJson {
  /** restic's full id */
  readonly ID: string
  /** A marked snapshot has its mark here, so that no client mistakes it for a regular backup of the volume. */
  readonly Kind: SnapshotSubject['kind'] | SnapshotMark
  /** the name of the volume or image; empty for the state */
  readonly Name: string
  /** the number of its run */
  readonly Run: number
  readonly TakenAt: string
  /** the id of the cluster that has written it, if that is another one */
  readonly Cluster?: string
  /** These are set only for a volume. */
  readonly Stack?: string
  readonly Node?: string
  readonly SizeBytes?: number
}
