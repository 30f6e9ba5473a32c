// Access to this node's state, and to the leader.

import type { ClientRequest, RequestOptions } from 'node:http'
import type { ManagerAddress } from '../../../api/dispatcher.ts'
import type { ClusterState } from '../node-state.ts'

export interface StateAccess {
  state(): ClusterState
  /**
   * Resolves when this manager's `view` shows every write that any manager acknowledged before this call.
   * @throws {CodedError} NO_LEADER
   */
  readIndex(): Promise<void>
  /**
   * Opens a request to the leader's control port over mutual TLS. Host, port, certificates and the check of the server's identity are
   * filled in; the caller sets method, headers and a path that begins with FORWARD_PREFIX.
   */
  requestLeader(leader: ManagerAddress, options: RequestOptions): ClientRequest
}

/** Path prefix of forwarded requests on the control port. Pass such requests to `ApiServer.handleForwarded`. */
export const FORWARD_PREFIX = '/forwarded'
