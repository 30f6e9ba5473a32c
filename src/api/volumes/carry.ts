// Carrying a project's data between Compose's folder and a volume: what client, leader and node say to each other. Both sides lie on one
// node, and the project's `ComposeFolder` says which of them has the data.

import type { Labels } from '../spec.ts'
import type { RequiredVolume } from './record.ts'

/** The body of `POST /swarmd/stacks/{id}/carry`. */
export interface CarryRequest {
  readonly Carries?: readonly CarryJson[]
  /** the services that the client deploys next. Any other service that uses the data is an obstacle. */
  readonly Services?: readonly string[]
}

export interface CarryJson {
  /** `Name`, `Path`, `NodeID` and `IsFile` are those of the `ComposeFolder`, which need not be stored yet */
  readonly Name: string
  readonly Path: string
  readonly NodeID: string
  readonly IsFile: boolean
  readonly Volume: string
  readonly IsToVolume: boolean
  /** for a new volume */
  readonly Labels: Labels
  /** the replicated services that write to the data, and so claim it */
  readonly Writers: readonly string[]
  /** The folder has files of the project, so it is not renamed. */
  readonly KeepsFolder: boolean
  /** The folder is used as it is, and the volume is only set aside. */
  readonly LeavesVolume: boolean
}

/** What a carry would do. */
export interface CarryPlanJson {
  readonly NodeID: string
  readonly Node: string
  /** the id of the volume, if that must first move to the node */
  readonly MovesFirst?: string
  /** the services that must be stopped */
  readonly Users: readonly string[]
  /** -1 if unknown */
  readonly SizeBytes: number
  /** whether the target has other data, which is kept under another name */
  readonly Replaces: boolean
  /** whether the outdated folder has changed since `up` last saw it */
  readonly HasChanged: boolean
  /** why the folder cannot be renamed; empty if it can */
  readonly Fixed: string
  /** names a running container that is no task and uses the data; empty if there is none */
  readonly Busy: string
}

/** The answer to a carry or its plan. It has the status 200 even with an `Error`, because it begins before the work has ended. */
export interface CarriedJson {
  readonly Error?: string
  /** in the order of the request */
  readonly Plans?: readonly CarryPlanJson[]
  /** where outdated data is now, for the user */
  readonly Notes?: readonly string[]
}

export interface CarrySides {
  readonly folder: string
  readonly isFile: boolean
  readonly volume: RequiredVolume
  readonly isToVolume: boolean
}

export type CarryCommand =
  /** Changes nothing, and returns a `CheckedSides`. Fails if the data cannot be carried. */
  | ({ readonly kind: 'check-carry'; readonly seenMs: number; readonly copies: boolean } & CarrySides)
  /** Copies the data, and renames what the target had to `keepAs`. The source stays as it is. Nothing may write to either side. Returns the id of a new folder. */
  | ({ readonly kind: 'carry'; readonly labels: Labels; readonly keepAs: string } & CarrySides)
  /** Returns a `FoundSource` for each of the volumes whose folder the node has or had. */
  | { readonly kind: 'find-sources'; readonly volumes: readonly SourceQuery[] }

export interface CheckedSides {
  readonly realPath: string
  readonly hasFolder: boolean
  readonly hasVolume: boolean
  readonly sizeBytes: number
  readonly replaces: boolean
  readonly hasChanged: boolean
  readonly fixed: string
  readonly busy: string
}

/** A volume that may have taken the place of a folder of Compose. */
export interface SourceQuery {
  readonly volume: string
  readonly project: string
  /** where the folder is, if it lies on this node at all */
  readonly path: string
  /** as in `VolumeSource`; empty if only a container of Compose proves that the folder is this node's */
  readonly folderId: string
  /** The leader knows that the folder is this node's, and asks only whether it still exists. */
  readonly isKnown: boolean
}

export interface FoundSource {
  readonly volume: string
  readonly path: string
  readonly realPath: string
  /** as the project names the path; empty if the node cannot tell */
  readonly name: string
  readonly exists: boolean
}
