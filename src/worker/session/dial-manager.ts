// Opens a connection from a worker to a manager, for a session, as a standby, or for a node stream.

import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { TIMES } from '../../api/times.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Connection, Dialer, LeaderOnly } from '../../lib/net/connection.ts'

/** How long a node stream may take to close. This is long, because a megabyte may still be in transit on a slow network. */
const STREAM_CLOSE_MS = 120_000

export interface ManagerRoute {
  readonly manager: ManagerAddress
  /** a follower that relays the connection, because this node cannot reach `manager` directly */
  readonly via?: ManagerAddress | undefined
}

export interface DialOptions extends ManagerRoute {
  readonly path: '/session' | '/standby' | '/bulk'
  readonly isBusy?: boolean
  readonly leaderOnly?: LeaderOnly | undefined
  readonly signal: AbortSignal
}

/** Returns a failure instead of throwing it. Its code is NODE_REMOVED if the cluster has removed this node. */
export async function dialManager(
  dialer: Dialer,
  { manager, via, path, isBusy, leaderOnly, signal }: DialOptions,
): Promise<Connection | CodedError> {
  try {
    return await dialer.dial({
      address: manager.address,
      path,
      ...(manager.nodeId !== '' && { nodeId: manager.nodeId }),
      timeoutMs: isBusy ? TIMES.busyDialMs : TIMES.dialMs,
      ...(path === '/bulk' && { closeTimeoutMs: STREAM_CLOSE_MS }),
      leaderOnly,
      via,
      signal,
    })
  } catch (error) {
    if (!(error instanceof CodedError)) throw error
    if (error.code === 'CONNECTION_FORBIDDEN' && error.details.reason === 'removed')
      return new CodedError('NODE_REMOVED', error.message, { cause: error })
    return error
  }
}
