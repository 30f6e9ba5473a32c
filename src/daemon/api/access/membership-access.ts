// How this machine enters a cluster, and the keys with which others do.

import type { BackupState } from '../../../api/backup/backup-archive.ts'
import type { SwarmSpec } from '../../../api/spec.ts'
import type { ExternalSigner } from '../../../manager/ca/external-ca.ts'

export interface InitRequest {
  /** host[:port] or interface[:port]; '' means the default */
  readonly listenAddress: string
  readonly advertiseAddress: string
  readonly dataPathAddress: string
  /** 0 means the default, 4789 */
  readonly dataPathPort: number
  readonly defaultAddressPools: readonly string[]
  /** 0 means the default, 24 */
  readonly subnetSize: number
  readonly forceNewCluster: boolean
  /** With forceNewCluster: index of the snapshot to start from; undefined: the newest state. */
  readonly fromSnapshot?: number | undefined
  readonly availability: 'active' | 'pause' | 'drain'
  /** the spec with defaults filled in */
  readonly spec: SwarmSpec
  /** the spec as the client sent it, without defaults. With forceNewCluster, only the settings in it are changed. */
  readonly given: SwarmSpec
}

export interface JoinRequest {
  readonly listenAddress: string
  readonly advertiseAddress: string
  readonly dataPathAddress: string
  readonly remoteAddresses: readonly string[]
  readonly joinToken: string
  readonly availability: 'active' | 'pause' | 'drain'
}

/** Request of `swarm init --from-backup`. */
export interface RestoreRequest {
  /** The three addresses have the same form as in InitRequest. */
  readonly listenAddress: string
  readonly advertiseAddress: string
  readonly dataPathAddress: string
  readonly availability: 'active' | 'pause' | 'drain'
  readonly backup: BackupState
  /** How much time the nodes in the backup have to connect to this manager, before their tasks are started elsewhere. */
  readonly awaitNodesMs: number
}

export interface MembershipAccess {
  /**
   * Creates a cluster. The caller has checked the spec, and that this node is in no cluster unless forceNewCluster is set.
   * @returns this node's id
   */
  init(request: InitRequest): Promise<string>
  /**
   * Restores the cluster in a backup, with this machine as its only manager. The machine must be in no cluster.
   * @returns this node's id
   */
  restore(request: RestoreRequest): Promise<string>
  join(request: JoinRequest): Promise<void>
  /**
   * Connects this node to a manager of its cluster at a new address. Resolves when the manager has accepted the node.
   * @throws {CodedError} with the reason if the manager does not accept the node; the node then continues with the old addresses
   */
  rejoin(address: string): Promise<void>
  /** @throws {CodedError} INVALID_UNLOCK_KEY, INVALID_PARAMETER (empty key), NOT_LOCKED */
  unlock(key: string): Promise<void>
  /** Creates a join token with a new secret, `SWMTKN-1-<digest>-<secret>`. The caller writes it to the store. */
  newJoinToken(rootDigest: string): string
  /** Sends requests to external CAs with this manager's certificate. */
  externalSigner(): ExternalSigner
}
