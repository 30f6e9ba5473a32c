// The answers of `/swarmd/volumes`. Names are in Docker's style, and times in RFC 3339.

import type { Labels, ServiceSpec } from '../spec.ts'
import type { VolumeSource } from './record.ts'

export interface VolumeJson {
  readonly ID: string
  readonly Name: string
  readonly NodeID: string
  readonly Node: string
  /** the node's id, if `Node` does not select it in a command because another node has the same host name */
  readonly NodeReference?: string
  readonly Labels: Labels
  /** the stack that an admin has given the volume to by deploying it, if its name and labels do not show that */
  readonly Owner?: string
  readonly State:
    | 'in use'
    | 'idle'
    | 'unused'
    | 'kept'
    | 'moving'
    | 'restoring'
    | 'missing'
    | 'unreachable'
    | 'diverged'
  /** the slots that claim the volume, each as `service.slot` */
  readonly Slots: readonly string[]
  /** Only for a folder that projects have kept from Compose: the stacks that claim it. */
  readonly Stacks?: readonly string[]
  /** where each service has last mounted the volume, if that is known */
  readonly Targets: Readonly<Record<string, string>>
  /** the image with which each service has last used the volume */
  readonly Images: Readonly<Record<string, string>>
  readonly CreatedAt: string
  readonly Source?: VolumeSource
  /** set if the volume has a name like those of `up`, but all its services have left it, or never had it from `up` */
  readonly IsDisowned?: true
  /** when a task last used the volume; empty if no task is known to have used it */
  readonly UsedAt: string
  /** the volume's size; -1 if unknown */
  readonly SizeBytes: number
  readonly CopiesWanted: number
  readonly Copies: readonly {
    readonly NodeID: string
    readonly Node: string
    readonly TakenAt: string
    readonly PauseMs: number
  }[]
  /** nodes on which a requested copy is not complete yet */
  readonly CopyRequests: readonly string[]
  readonly Move?: {
    readonly NodeID: string
    readonly Node: string
    readonly Phase: string
    readonly Cause: string
    /** a warning that says why the volume's tasks may not work on the target node */
    readonly Warning?: string
    /** why a task of the volume has not been stopped yet */
    readonly Wait?: string
    /** The outermost folders of the move. The source keeps each at `KeptAs`, and the target the files that it had there at `ReplacedAs`. */
    readonly Folders?: readonly { readonly Name: string; readonly KeptAs: string; readonly ReplacedAs?: string }[]
    /** with `Folders`: the volumes that go along */
    readonly Volumes?: readonly string[]
  }
  /** An unfinished restore. `Node` is empty until one is chosen, and `Status` says what the restore does or waits for. */
  readonly Restore?: {
    readonly ID: string
    readonly Snapshot: string
    readonly TakenAt: string
    readonly Node: string
    readonly Phase: 'waiting' | 'downloading' | 'stopping' | 'installing'
    readonly Status: string
    /** what the user must change before a node can take it */
    readonly Advice?: readonly string[]
  }
  /** the last snapshot in the cluster's repository */
  readonly Backup?: { readonly Snapshot: string; readonly TakenAt: string; readonly SizeBytes: number }
  /** The last completed restore. `KeptAs` is the replaced data as `node/name`, once a node has reported it. */
  readonly Restored?: {
    readonly ID: string
    readonly Snapshot: string
    readonly TakenAt: string
    readonly At: string
    readonly KeptAs?: string
    /** where the restore has left the replaced data, even if no node reports it now; absent if there was none */
    readonly Replaced?: Pick<VolumeJson, 'Node' | 'NodeReference' | 'Name'>
    /** the snapshot with the replaced data, if the node had no room to keep it */
    readonly ReplacedSnapshot?: string
  }
  readonly Transfer?: TransferJson
  /** set while a task that will use the volume again is not running yet */
  readonly Starting?: true
  readonly Recovery?: { readonly From: string; readonly TakenAt: string; readonly LostAt: string; readonly At: string }
  /** when a writer last used the volume, as its node reports; absent if unknown */
  readonly WrittenAt?: string
  /** other volumes, each as `node/name`, whose data has diverged from this volume's data */
  readonly DivergedFrom?: readonly string[]
  /** The last failed action. `Node` is the node on which it failed, or empty if no attempt was possible. */
  readonly Problem?: { readonly Action: string; readonly Message: string; readonly At: string; readonly Node: string }
}

export interface TransferJson {
  readonly Bytes: number
  readonly Percent: number
  readonly ElapsedMs: number
  /** why the data is relayed through the leader; empty for a direct transfer, and absent for a download */
  readonly Detour?: string
}

export interface VolumeCheckJson {
  readonly Nodes: readonly {
    readonly Node: string
    readonly Rsync: string
    readonly Reflinks: boolean
    readonly FreeBytes: number
    /** why the node cannot send or receive volumes; empty if it can */
    readonly Problem: string
  }[]
  readonly Problems: readonly string[]
  /** how long the next copy or backup of each volume in use will pause its containers */
  readonly Pauses: readonly { readonly Volume: string; readonly ExpectedMs: number; readonly MaxMs: number }[]
  /** information for the user that is not about a failure */
  readonly Notes?: readonly string[]
}

export interface VolumePruneJson {
  readonly Deleted: readonly string[]
  readonly Errors: readonly string[]
  /** the kept volumes (see KEPT_LABEL) that were not deleted, because no volume on a reachable node contains all their writes */
  readonly Spared: readonly string[]
}

/** The answer of `volume use`: the volumes that are now the valid data, and those that they replace. Each entry is `node/name`. */
export interface VolumeUseJson {
  readonly Used: readonly string[]
  readonly Replaced: readonly string[]
  /** the services whose tasks go on using the old folder; undefined if there are none */
  readonly Staying?: readonly string[]
}

/** The body of `POST /swarmd/volume-fills`. */
export interface VolumeFillsRequest {
  /** the volumes for which the client has data */
  readonly Names?: readonly string[]
  /** the services that it is about to deploy */
  readonly Services?: readonly ServiceSpec[]
  /** the host name of the node on which a service has run under Compose, by the service's name */
  readonly Nodes?: Readonly<Record<string, string>>
}

/** One entry of the answer: a volume to fill on a node, and to claim there for `Slots`. */
export interface VolumeFillJson {
  readonly Name: string
  readonly NodeID: string
  readonly Node: string
  /** true if the node has the data already, so that only the claims are missing */
  readonly IsFilled: boolean
  readonly Slots: NonNullable<VolumeClaimJson['Slots']>
}

/** The body of `POST /swarmd/volume-claims`. */
export interface VolumeClaimJson {
  readonly Name?: string
  /** the id or host name of the volume's node, which need not have joined the cluster yet */
  readonly Node?: string
  readonly Slots?: readonly { readonly Service?: string; readonly Slot?: number }[]
}

/** The body of `PUT /swarmd/volumes/{id}/source`. With `IsFill`, the volume has just been filled from that source. */
export type VolumeSourceRequest = Partial<Omit<VolumeSource, 'FilledAt'>> & { readonly IsFill?: boolean }

/** The body of `POST /swarmd/volumes/{id}/compare`. */
export interface CompareFilesRequest {
  readonly Files?: readonly { readonly Path?: string; readonly SizeBytes?: number }[]
  readonly Since?: string
}

export interface ComparedFilesJson {
  /** those that the volume has; `Digest` is empty if the size differs, or if the file was not read */
  readonly Files: readonly {
    readonly Path: string
    readonly SizeBytes: number
    readonly ModifiedMs: number
    readonly Digest: string
  }[]
  /** whether anything in the volume has changed after `Since` */
  readonly IsChanged: boolean
}

/** What a node has at a path, which may be missing. */
export interface NodePathJson {
  readonly NodeID: string
  readonly Node: string
  readonly Path: string
  /** without symbolic links */
  readonly RealPath: string
  /** the longest start of `Path` that is a symbolic link; absent if there is none */
  readonly LastLink?: string | undefined
  readonly IsFile: boolean
  /** also if it is missing */
  readonly IsEmpty: boolean
  /** as in `VolumeSource`; empty if the path is missing */
  readonly FolderID: string
}

/** One entry of the answer to `GET /swarmd/path-contents`: a node that has the path. */
export interface PathContentsJson {
  readonly NodeID: string
  readonly Node: string
  readonly Path: string
  /** 0 if it is empty; -1 if it is too large to measure quickly, or not on the node's own disk */
  readonly SizeBytes: number
}
