// Looks for a path to the leader while a session's heartbeat is overdue. The worker cannot tell which path is broken, and has no time to
// try them in turn. So it dials the leader directly and through every other manager at once.

import { setMaxListeners } from 'node:events'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Dialer } from '../../lib/net/connection.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { dialManager } from './dial-manager.ts'
import type { ManagerConnection } from './standby-keeper.ts'

export interface FindWayOptions {
  readonly dialer: Dialer
  readonly clock: Clock
  readonly leader: ManagerAddress
  /** may include the leader */
  readonly managers: readonly ManagerAddress[]
  /** the minimum time between two attempts on one path */
  readonly everyMs: number
  /** Takes over the first connection that opens, and must abort the signal. */
  readonly onFound: (found: ManagerConnection) => void
}

/** Tries all paths until `signal` aborts. */
export async function findWay(options: FindWayOptions, signal: AbortSignal): Promise<void> {
  const { dialer, clock, leader: manager, managers, everyMs, onFound } = options
  setMaxListeners(0, signal) // each way adds listeners
  const tryWay = async (via: ManagerAddress | undefined): Promise<void> => {
    while (!signal.aborted) {
      const nextMs = clock.nowMs() + everyMs
      const connection = await dialManager(dialer, { manager, via, path: '/session', signal })
      if (connection instanceof CodedError) await sleep(clock, Math.max(0, nextMs - clock.nowMs()), signal)
      else if (signal.aborted) connection.destroy()
      else onFound({ manager, via, connection })
    }
  }
  await Promise.all([undefined, ...managers.filter(({ nodeId }) => nodeId !== manager.nodeId)].map(tryWay))
}
