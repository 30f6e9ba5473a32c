// What the cluster stores about a volume: an index of the lineages on the nodes' disks (lineage.ts), and the claims of slots.
// The record moves with the data: a move changes its node in one transaction. Same-named volumes on different nodes have separate records.

import type { VolumeBackup } from '../backups/records.ts'
import type { Labels } from '../spec.ts'
import type { DatedHostname } from '../stacks/former-hostnames.ts'
import type { MovedFolder } from './folder-moves.ts'
import type { Lineage, Reached } from './lineage.ts'
import type { VolumeRestore, VolumeRestored } from './restore.ts'

export interface VolumeRecord {
  /** `Name` is the volume's name in the engine, or the source path of a bind mount */
  readonly spec: { readonly Name: string; readonly Labels: Labels }
  readonly nodeId: string
  readonly storage: VolumeStorage
  /** `expected`: a task will create the volume. `missing`: somebody has removed the volume from its engine. */
  readonly presence: 'expected' | 'present' | 'missing'
  /** Only for a volume of written files: the paths in the container whose changes the service's last spec has kept. */
  readonly keptTargets?: readonly string[]
  /** A random id that the node stores beside the data, to distinguish the volume from a later one of the same name. Empty if unknown. */
  readonly stamp: string
  /** Only while the volume is missing: true if its node has different or older data under the same name. */
  readonly isReplaced?: boolean | undefined
  /**
   * Only with `isReplaced`: the lineage of the other data under the volume's name, if that data has one. The other data gets a record of
   * its own when this record moves to another node.
   */
  readonly replacement?: Lineage | undefined
  /** the volume's lineage as its node has last reported it; undefined in a stored record until the node reports one */
  readonly lineage?: Lineage | undefined
  /**
   * Set while `nodeId` is not a node of the cluster. With `node`, an import expects a node to join, and `nodeId` holds its host name. With
   * `copies`, the volume's node is unknown, and at most copies of the volume have been found.
   */
  readonly awaits?: 'node' | 'copies' | undefined
  /** Set if the volume was found on a node after a restore, the restored store did not know it, and no slot has claimed it since. */
  readonly isUnexplained?: boolean | undefined
  /**
   * Ids of the nodes that held copies of the data that this volume replaced, and that had not yet reported their volumes after a restore.
   * Another branch may have begun from one of those copies.
   */
  readonly formerHolders?: readonly string[] | undefined
  /** other volumes, each as `node/name`, whose data has diverged from this volume's data */
  readonly rivals?: readonly string[] | undefined
  /** The stack that an admin has deployed the volume with, if its labels and name do not show that. Its deployers may mount it. */
  readonly owner?: string | undefined
  /** the slots that have a claim on this volume */
  readonly slots: readonly VolumeSlot[]
  /**
   * A global service that has written to the volume more recently than any slot. Such a service has no claim on the volume, and is not
   * among the lineage's `writers`.
   */
  readonly guest?: Pick<VolumeSlot, 'service' | 'stack'> | undefined
  /** Only for the source of a bind mount: the slots that have written there and had to leave. `since` is when they left. */
  readonly leftBy?: readonly VolumeSlot[] | undefined
  /** Only for the source of a bind mount: set once its node has reported contents there. */
  readonly hadContents?: boolean | undefined
  /** Like `hadContents`, from 0.9.0 or earlier. It stays until a task has run there whose node notes the folder's disk. */
  readonly hasDatabase?: boolean | undefined
  /** Only for the source of a bind mount whose node was removed: the last `folderMark` of that node. */
  readonly lastMark?: string | undefined
  /** Only for the source of a bind mount: the name of its node, if `node rm` has removed that node while no replica needed the folder. */
  readonly retiredNode?: string | undefined
  /** when a task last used the volume (RFC 3339); empty if no task is known to have used it */
  readonly usedAt: string
  /** the volume's size; -1 if unknown */
  readonly sizeBytes: number
  /** Set if the volume was empty at its last survey, but had a writer, so that it may have data by now. */
  readonly mayBeFilled?: boolean | undefined
  /** Another node that has reported an empty volume with this name and stamp. Only advice reads it. */
  readonly foundEmpty?: { readonly nodeId: string; readonly stamp: string } | undefined
  readonly copies: readonly VolumeCopy[]
  /** outdated volumes of this name on other nodes, which still have to be renamed */
  readonly leftBehind: readonly LeftVolume[]
  /** ids of nodes on which a user has asked for a fresh copy */
  readonly copyRequests: readonly string[]
  readonly move?: VolumeMove | undefined
  /** Only for a folder: the last move that has begun to take it, unless it lay in another folder of that move. */
  readonly movedFolder?: MovedFolder | undefined
  readonly recovery?: VolumeRecovery | undefined
  /** the last few branches that a copy or a snapshot has replaced while their data was lost, the newest first */
  readonly lostBranches?: readonly LostBranch[] | undefined
  readonly restore?: VolumeRestore | undefined
  readonly restored?: VolumeRestored | undefined
  /** Set if a restore in place was stopped when it may have deleted the data: the snapshot of that data, and the time of the stop. */
  readonly stoppedRestore?: { readonly replacedId: string; readonly at: string } | undefined
  readonly problem?: VolumeProblem | undefined
  readonly backup?: VolumeBackup | undefined
  /**
   * The last snapshot of a record that this one has replaced, or the newest one left after the last one is damaged or gone. Only advice
   * reads it, so a run still counts this data as not stored.
   */
  readonly earlierBackup?: VolumeBackup | undefined
  /** Only for a kept volume: set once the operator has ended the hint that it has writes which the service lacks. */
  readonly isHintDismissed?: boolean | undefined
  readonly source?: VolumeSource | undefined
  /** the new volumes that `up` has made where the user may have expected this data, until the hint is dismissed */
  readonly passedOverFor?: readonly PassedOver[] | undefined
}

export interface PassedOver {
  readonly volume: string
  /** the mounted path as the project names it */
  readonly path: string
  readonly isFile: boolean
  /** the ids of the services that claimed the left data at that time */
  readonly claimants: string
}

/** What `up` has last seen of the data that a volume was filled from. Only swarmctl reads it. */
export interface VolumeSource {
  /** the absolute path of a folder on the client's machine, or the name of a volume of Compose */
  readonly Path: string
  /** stays the same if the folder or its project is renamed */
  readonly FolderID: string
  readonly Digest: string
  readonly Files: number
  /** by the client's clock (RFC 3339) */
  readonly SeenAt: string
  /** when the volume was last filled from this source, by the leader's clock; empty if unknown */
  readonly FilledAt: string
}

/**
 * `plain`: a directory of the engine, which can be copied. `fixed`: on one node, but swarmd cannot copy it, such as a device, a bind mount
 * or a plugin's volume. `shared`: every node reaches the data, or the data is temporary.
 */
export type VolumeStorage = 'plain' | 'fixed' | 'shared'

/** A slot's claim on a volume. The service is identified by name, so that a stack that is removed and deployed again finds its data. */
export interface VolumeSlot {
  readonly service: string
  readonly serviceId: string
  readonly slot: number
  /** The service's stack; empty: none. undefined in a claim that an import has created or an earlier version has stored. */
  readonly stack?: string
  /** When the slot got its claim (RFC 3339). The slots with the oldest claims stay when a service is scaled down. */
  readonly since?: string
  /** the image of the slot's last task; undefined in a claim that an import or a fill has created or an earlier version has stored */
  readonly image?: string
  /** Where the slot's last task has mounted the volume. undefined like `image`, and if the mount's source is a template or a folder. */
  readonly target?: string
  /** Only for the source of a bind mount: the data directory, if the node has found the slot's last task to be a database server. */
  readonly database?: string
  /**
   * Only for the source of a bind mount: the constraints that the folder's node has met since it last met them all. If the node fails one of
   * these, the node has changed. If it fails another, a deployment has ruled it out.
   */
  readonly constraints?: readonly string[]
  /** Only for the source of a bind mount: set from `volume use` until the slot's task has started on that copy. */
  readonly isChosen?: true
  /** Only for the source of a bind mount: the `createdIndex` of a task that has started on it after the backup that was restored. */
  readonly foundIndex?: number
  /** The replica's host name, and when the cluster has recorded it (RFC 3339). */
  readonly hostname?: DatedHostname
  /** Only for a volume with a name like those of `up`: set if the service has left it, or has it from another kind of deployment. */
  readonly isDisowned?: boolean
  /** Only in `leftBy`: the digest of the directory, if the slot has found the same contents on its new node. */
  readonly contents?: string
}

export interface VolumeCopy {
  readonly nodeId: string
  /** the id under which the node stores the copy, if it differs from the record's id because a restore lost the earlier record */
  readonly storedAs?: string
  /** Identifies the copy on its node. Generations increase, and volumes that were copied together have the same generation. */
  readonly generation: number
  /** RFC 3339; the copy contains everything that was written before this time */
  readonly takenAt: string
  readonly pauseMs: number
}

export interface LeftVolume {
  readonly nodeId: string
  readonly stamp: string
  readonly keepAs: string
}

export interface VolumeMove {
  /** the id of the move, which is the same in all volumes that move together */
  readonly id: string
  readonly toNodeId: string
  /**
   * `gathering`: a task needs the volume together with one of the target node. With `failover` (automatic) and `recovery` (by hand), the
   * data comes from a copy and not from the volume. With `restore`, it comes from a snapshot, and the target may be the volume's own node.
   */
  readonly cause: 'user' | 'drain' | 'rebalance' | 'gathering' | 'failover' | 'recovery' | 'restore'
  /** `copying`: the tasks still run. `stopping`: they stop, then the rest is copied. `installing`: the copy becomes the volume. */
  readonly phase: 'copying' | 'stopping' | 'installing'
  /** in the phase `installing`: the complete copy on the target node */
  readonly copy?: VolumeCopy
}

/** The last time that the volume was replaced by a copy. Writes between `takenAt` and `lostAt` are not in the volume. Times in RFC 3339. */
export interface VolumeRecovery {
  readonly fromHostname: string
  /** the volume's `backup` at that time, which the next run overwrites; absent in a recovery that 0.8.0 or earlier has stored */
  readonly backup?: VolumeBackup | undefined
  readonly takenAt: string
  readonly lostAt: string
  readonly at: string
  /** Set once the operator has ended the warning. */
  readonly isDismissed?: boolean
}

/** Data that was replaced while the cluster could not stop its tasks. */
export interface LostBranch {
  readonly branch: string
  /** by the leader's clock (RFC 3339) */
  readonly replacedAt: string
  /** the time of the copy or snapshot that has replaced it */
  readonly takenAt: string
  /** Whether a service used the data up to its loss. A node notes the time of the last write only once a minute. */
  readonly wasInUse: boolean
}

export interface VolumeProblem {
  readonly action: 'copy' | 'move' | 'rename' | 'restore'
  /** the other node of the failed action; empty if no node could be chosen */
  readonly nodeId: string
  /** The failure was on the source side, so another target node would have failed too. */
  readonly isOfSource?: boolean
  /** Set if the copy needed a longer pause than `maxPauseMs`, `count` times in a row. */
  readonly overrun?: { readonly count: number; readonly maxPauseMs: number }
  readonly message: string
  /** the time of the problem (RFC 3339) */
  readonly at: string
}

/** A volume that must exist on a node before a task starts there. */
export interface RequiredVolume {
  readonly name: string
  readonly stamp: string
  /** the branch and state that the volume's lineage is known to have reached */
  readonly reached?: Reached
}

/** Whether two stamps may belong to the same volume. A node cannot always read or write a stamp, so an empty stamp matches any other. */
export function stampsMatch(one: string, other: string): boolean {
  return one === '' || other === '' || one === other
}

export function isClaimOf(stack: string, claim: Pick<VolumeSlot, 'service' | 'stack'>): boolean {
  return claim.stack === undefined ? claim.service.startsWith(`${stack}_`) : claim.stack === stack
}
