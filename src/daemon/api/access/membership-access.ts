// How this machine creates or joins a cluster, and the tokens and keys that a cluster needs for that.

import type { ExternalSigner } from '../../../manager/ca/external-ca.ts'
import type { InitRequest, JoinRequest, RestoreRequest } from '../../membership-requests.ts'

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
