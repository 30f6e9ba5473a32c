// The guard keeps Docker Compose from starting a project that has moved to the cluster. These are the answers of its requests.

/** What one engine has of a project. */
export interface EngineGuard {
  /** whether Compose has left a container or network of the project, or the guard is set */
  readonly HasProject: boolean
  /** whether any part of the guard is there */
  readonly IsSet: boolean
  /** whether setting it again would add nothing; in doubt, false */
  readonly IsWhole: boolean
  /** the volumes and the sources of bind mounts that Compose's containers have */
  readonly Mounts: readonly string[]
  /** the other volumes with the project's label. In the answer of a manager, only those that no move has brought here. */
  readonly Volumes: readonly string[]
  /** those of the given networks that must stay as they are, because they are not the project's alone */
  readonly Shared: readonly string[]
}

export interface NodeGuardJson {
  readonly NodeID: string
  readonly Node: string
  /** absent if the node has not answered, or has failed */
  readonly Guard?: EngineGuard
  /** why the node has failed; absent if it has not answered */
  readonly Error?: string
}

/** The answer of `DELETE /swarmd/stacks/{id}/guard`. */
export interface LiftedGuardJson {
  /** the nodes that had the guard or may have it, each with its state before */
  readonly Nodes: readonly NodeGuardJson[]
  /** If there is any, the guard has stayed on all nodes. */
  readonly Departed: readonly DepartedData[]
}

/**
 * Data that is no longer where Compose had it. `From` selects the data's record in a command, and `Home` Compose's node, unless that node
 * was removed.
 */
export type DepartedData =
  /** a volume or folder that is on the other node `Node`, or on its way there */
  | {
      readonly Kind: 'moved'
      readonly Name: string
      readonly Node: string
      readonly From: string
      readonly Home?: string
      readonly IsHomeActive?: boolean
    }
  /** Compose's anonymous volume `Name`, of which the cluster has used a copy */
  | { readonly Kind: 'copied'; readonly Name: string; readonly From: string; readonly Home?: string }
  /** the project's path `Name`, whose data is in a volume */
  | { readonly Kind: 'in volume'; readonly Name: string; readonly Home?: string; readonly IsHomeActive?: boolean }
  /** mounted files that the service `Name` has changed, which the project's folder may lack. `Paths` are in the container; empty if the node cannot tell. */
  | { readonly Kind: 'written'; readonly Name: string; readonly Paths: readonly string[] }
