// Connects this manager to the Docker API of another node: `exec`, `logs` and all other requests about another node's containers go through
// such a tunnel. Nodes accept no connections, so the node opens the tunnel itself. The leader asks the node to do so, because every node is
// connected to the leader.

import type { Duplex } from 'node:stream'
import type { ManagerAddress } from '../api/networks/manager-address.ts'
import { CodedError } from '../lib/errors.ts'
import { type PeerClient, readBody } from '../lib/net/tls-request.ts'
import type { Manager } from '../manager/manager.ts'
import { FORWARD_PREFIX } from './api/cluster-access.ts'
import { callerHeader, managerCaller } from './api/http/passed-headers.ts'

const REQUEST_TIMEOUT_MS = 10_000
const MAX_ANSWER_BYTES = 64 * 1024

/**
 * Opens a tunnel from `nodeId` to this manager.
 * @param client sends the request to the leader, if another manager is the leader
 * @throws {CodedError} NODE_UNREACHABLE, NO_LEADER, STREAM_TIMEOUT
 */
export function openTunnel(manager: Manager, client: PeerClient, nodeId: string): Promise<Duplex> {
  const { dispatcher } = manager
  if (manager.isLeader) return dispatcher.tunnel(nodeId, undefined)
  return dispatcher.tunnel(nodeId, (streamId) => askLeader(manager, client, nodeId, streamId))
}

/** On the leader: tells `nodeId` to open a tunnel to the manager `waiting`. @throws {CodedError} NODE_UNREACHABLE */
export function requestTunnel(leader: Manager, nodeId: string, streamId: string, waiting: ManagerAddress): void {
  leader.dispatcher.requestStream(nodeId, streamId, { kind: 'tunnel' }, waiting)
}

async function askLeader(manager: Manager, client: PeerClient, nodeId: string, streamId: string): Promise<void> {
  const leader = manager.leader()
  const Address = manager.store.get('node', manager.nodeId)?.manager?.address
  if (!leader || Address === undefined) {
    throw new CodedError('NO_LEADER', 'the managers have no leader now', { retryable: true })
  }
  const { status, message } = await client.request(leader, {
    method: 'POST',
    path: `${FORWARD_PREFIX}/swarmd/nodes/${nodeId}/stream`,
    headers: { 'content-type': 'application/json', ...callerHeader(managerCaller(Address, manager.nodeId)) },
    body: Buffer.from(JSON.stringify({ StreamId: streamId, NodeId: manager.nodeId, Address })),
    timeoutMs: REQUEST_TIMEOUT_MS,
  })
  const body = await readBody(message, MAX_ANSWER_BYTES)
  if (status === 204) return
  const answer = JSON.parse(body.toString('utf8') || '{}') as { readonly message?: string }
  throw new CodedError('NODE_UNREACHABLE', answer.message ?? `the leader answered ${status}`, { retryable: true })
}
