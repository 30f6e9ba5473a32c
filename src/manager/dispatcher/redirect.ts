// Tells a worker which managers there are, and which of them leads.

import { DISPATCHER_PROTOCOL_VERSION, SESSION_CLOSE } from '../../api/messages/dispatcher.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { encode } from '../../lib/encoding/codec.ts'
import type { Connection } from '../../lib/net/connection.ts'
import type { StoreView } from '../store/types.ts'
import { managerAddresses } from './cluster-message.ts'

/** Tells a worker that has connected to a follower where the leader is, and closes the connection. */
export function redirect(connection: Connection, leader: ManagerAddress | undefined, view: StoreView): void {
  connection.listen({ onMessage: () => {}, onClose: () => {} })
  sendRedirect(connection, leader, view)
  connection.close(SESSION_CLOSE.leadershipLost, 'this manager is not the leader')
}

export function sendRedirect(connection: Connection, leader: ManagerAddress | undefined, view: StoreView): void {
  const message = { kind: 'redirect', leader, managers: managerAddresses(view) } as const
  connection.send(encode([DISPATCHER_PROTOCOL_VERSION, message]))
}
