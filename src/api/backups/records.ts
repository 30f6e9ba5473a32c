// What the store keeps about backups to a repository: how to reach it, and the last results. The repository itself is the truth about
// which snapshots exist. All times are RFC 3339, from the leader's clock.

import type { FolderLook } from './folder-look.ts'
import type { Recovery, StoredImage } from './recovery.ts'
import type { KnownRepository } from './repository-access.ts'
import type { StateKeys } from './state-keys.ts'

/** A cluster has at most one repository, and its object has this id. */
export const REPOSITORY_ID = 'backups'

export interface RepositoryRecord {
  /** Secret: it may appear only in commands to nodes. */
  readonly access: KnownRepository
  /** The keys for the cluster's state. The recipient is secret too, because it is enough to forge a state. */
  readonly keys: RecordedKeys
  /** Wall time up to which the due times of the schedule are served. */
  readonly servedUntilMs: number
  /** the id for the run that a user has asked for, until it starts */
  readonly requestedRunId?: string | undefined
  /** Set if that run shall repair the repository. */
  readonly requestedRepair?: Repair | undefined
  /** the current or the last run */
  readonly run?: BackupRun | undefined
  /** when the last run without a failure ended; empty if there was none */
  readonly succeededAt: string
  /** when `backup init` has chosen this repository */
  readonly setAt?: string | undefined
  /** when the last run ended that has stored the state */
  readonly stateStoredAt?: string | undefined
  /** the number of the last run that has stored the state */
  readonly stateRun?: number | undefined
  /** The last time that a run has found snapshots missing. `backup init` clears it. */
  readonly loss?: { readonly runId: string; readonly message: string; readonly at: string } | undefined
  /** what the nodes have reported at the start of the last run */
  readonly anonymous?: readonly AnonymousData[] | undefined
  /** What has failed, apart from volumes, in the last run that has ended. It lasts while the next one tries again. */
  readonly failure?: RunFailure | undefined
  /** the last check of the repository that came to a result */
  readonly readBack?: ReadBack | undefined
  /** Damage that was seen outside such a check. Only a repair ends it. */
  readonly damage?: Damage | undefined
  /** Incremented when a repair removes damaged packs, and again when it ends. Damage found under an earlier count may be gone. */
  readonly repairCount?: number | undefined
  /** The last time that a run has found snapshots of a second cluster with this one's id. `backup init` clears it. */
  readonly otherWriter?: OtherWriter | undefined
  /** When a leader first saw this `Cluster.history.id`. Until the first run in this history, any newer snapshot is another cluster's. */
  readonly historyBegan?: { readonly id: string; readonly at: string } | undefined
  /** Set from the removal of a snapshot until that of its data. */
  readonly hasUnusedData?: true | undefined
  readonly images?: readonly StoredImage[] | undefined
  /** Set in a cluster that `backup recover` has made. */
  readonly recovery?: Recovery | undefined
}

/** `backup init` of any version replaces this as a whole, so the ids never belong to another password than `sealedIdentity`. */
export interface RecordedKeys extends StateKeys {
  /**
   * The restic keys that the user's password may depend on. Undefined after a 0.4.0 `init`, until a run lists the keys; empty if that run
   * found none.
   */
  readonly passwordKeyIds?: readonly string[] | undefined
  /** restic's keys for earlier passwords. They are removed once a state has been stored with the current password. */
  readonly replacedKeyIds?: readonly string[] | undefined
}

export interface Damage {
  readonly message: string
  readonly at: string
  /** Set when a repair has taken the damaged packs out of the index. The damage then ends as soon as no snapshot lacks data. */
  readonly isRemoved?: true | undefined
}

export interface OtherWriter {
  readonly runId: string
  readonly message: string
  readonly at: string
  /** whether its snapshots have the same tags as this cluster's; after `backup recover`, one tag differs */
  readonly passesForOwn: boolean
}

export interface Repair {
  /** whether the snapshots that still lack data afterwards are removed */
  readonly forgets: boolean
}

/** A path in a service's containers at which an anonymous volume has data. */
export interface AnonymousData {
  readonly serviceId: string
  readonly nodeId: string
  readonly path: string
}

/** What a run does after the volumes, in this order. The check tells whether it is safe to prune. */
export const STEP_NAMES = ['images', 'state', 'check', 'prune'] as const
export type StepName = (typeof STEP_NAMES)[number]

/** One backup of everything. The results of its volumes stand in their own records (VolumeBackup). */
export interface BackupRun {
  readonly id: string
  /** Orders the snapshots without a clock: it is above the numbers of all earlier runs. 0 until the run has read the repository. */
  readonly number: number
  /**
   * A `retry` follows a failed run. It stores the volumes that have failed, and if that succeeds, the others of their stacks. A `promotion`
   * completes the last run too, by the volumes of a stack that is no copy any more.
   */
  readonly cause: 'user' | 'schedule' | 'retry' | 'promotion'
  /** how many runs in a row have failed since the last one that a user or the schedule started */
  readonly retries: number
  /** The run needs a snapshot of each volume that was taken at this index of the store, or later. */
  readonly fromIndex: number
  /** `Cluster.history.id` at the start. A restored state holds the run that stored it, which must not continue. */
  readonly history: string
  /** Set if the run first takes damaged data out of the repository. */
  readonly repair?: Repair | undefined
  /** The previous run in the same history that read the repository. Another cluster wrote any snapshot that came after that run. */
  readonly previous?: Pick<BackupRun, 'id' | 'number' | 'startedAt'> | undefined
  readonly startedAt: string
  /** empty while the run lasts */
  readonly endedAt: string
  /** why the run could store nothing, as text for users */
  readonly error?: string
  /** whether a volume or a step has failed so far */
  readonly hasFailed: boolean
  readonly steps: { readonly [Name in StepName]?: StepResult }
  readonly reads?: readonly StackRead[] | undefined
  /** the stacks that are copies in the state that it has stored */
  readonly copies?: readonly string[] | undefined
}

/** A run's work on the volumes of one stack. */
export interface StackRead {
  readonly stack: string
  /** how often the run has begun to read them; 0 while it waits for a migration */
  readonly count: number
  /** A snapshot from before this index of the store does not count. 0 as long as `fromIndex` is enough. */
  readonly index: number
  /** All stacks that may migrate the volumes. Their releases begin no migration for `holdMs` after `heldAt`, or until the state is stored. */
  readonly heldStacks: readonly string[]
  readonly heldAt: string
  readonly holdMs: number
}

export interface StepResult {
  readonly hasFailed: boolean
  /** for users: what the step did, or why it failed; empty if it had nothing to do */
  readonly message: string
}

export interface RunFailure {
  readonly step: StepName | 'begin'
  readonly message: string
  readonly at: string
}

export interface ReadBack {
  /** the part of the data that was read, counted from 1 */
  readonly part: number
  /** when the part was read, or its damage first found */
  readonly at: string
  /** what restic has found; undefined if all was whole */
  readonly damage?: string | undefined
}

/** A volume's last results in one repository. */
export interface VolumeBackup {
  /** restic's id of the repository */
  readonly repositoryId: string
  readonly stored?: StoredVolume | undefined
  /** Set while backups of another volume of the task fail: the snapshot taken together with that volume's last one. A recovery uses it. */
  readonly matching?: StoredVolume | undefined
  /** Set instead of `stored` if the repository no longer has that snapshot. */
  readonly isLost?: true | undefined
  /** Only for a folder that no label includes: what its node has last found there. `runId` is empty after `backup init`. */
  readonly look?: (FolderLook & { readonly runId: string }) | undefined
  /** Set if the last attempt has failed. */
  readonly failure?: { readonly runId: string; readonly message: string; readonly at: string } | undefined
}

/** A volume's last good snapshot. */
export interface StoredVolume {
  readonly runId: string
  /** restic's full id */
  readonly snapshotId: string
  readonly takenAt: string
  /** The store's index before the volume was read: the snapshot has what tasks had written by then. */
  readonly index: number
  readonly sizeBytes: number
  /** Set if the snapshot is empty, and an earlier one was not. */
  readonly isEmptied?: true | undefined
  /** by how much the repository has grown */
  readonly addedBytes: number
  readonly pauseMs: number
}
