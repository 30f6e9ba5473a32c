// The requests with which a machine creates, restores or joins a cluster.

import type { BackupState } from '../api/kinds/backup-archive.ts'
import type { SwarmSpec } from '../api/spec.ts'

interface NodeRequest {
  /** host[:port] or interface[:port]; '' means the default */
  readonly listenAddress: string
  readonly advertiseAddress: string
  readonly dataPathAddress: string
  readonly availability: 'active' | 'pause' | 'drain'
}

export interface InitRequest extends NodeRequest {
  /** UDP port of the tunnels between nodes; 0 means the default, 4789 */
  readonly dataPathPort: number
  readonly defaultAddressPools: readonly string[]
  /** true if the user has named the pools, even the default one */
  readonly hasChosenPools?: boolean
  /** prefix length of the subnets that networks get from the address pools; 0 means the default, 24 */
  readonly subnetSize: number
  readonly forceNewCluster: boolean
  /** With forceNewCluster: index of the snapshot to start from; undefined: the newest state. */
  readonly fromSnapshot?: number | undefined
  /** the spec with defaults filled in */
  readonly spec: SwarmSpec
  /** the spec as the client sent it, without defaults. With forceNewCluster, only the settings in it are changed. */
  readonly given: SwarmSpec
}

export interface JoinRequest extends NodeRequest {
  readonly remoteAddresses: readonly string[]
  readonly joinToken: string
}

/** Request of `swarm init --from-backup`. */
export interface RestoreRequest extends NodeRequest {
  readonly backup: BackupState
  /** How much time the nodes in the backup have to connect to this manager, before their tasks are started elsewhere. */
  readonly awaitNodesMs: number
}
