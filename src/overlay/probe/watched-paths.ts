// Derives from the records what a node must watch: the paths to its peers, their tasks, and its own tasks. Pure.

import { hasServed, type OverlayEndpoint, type Peer } from '../../api/networks/data-plane.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { overlayMtu, underlayMtu } from '../kernel/mtu.ts'
import { gatewayNetwork } from '../records/data-plane-config.ts'
import { type DesiredState, encryptionStage, type LocalAttachment } from '../records/desired-state.ts'
import { LISTED_MAX } from './path-messages.ts'

/** The gateway network's tunnel to one peer. Probes of this tunnel also test the overlays, which use the same UDP port and route. */
export interface Path {
  readonly peer: Peer
  readonly encrypted: boolean
  readonly mtu: number
  /** Size of the headers that the tunnel adds to a packet. */
  readonly overheadBytes: number
}

/**
 * The paths to each peer that answers probes, and to each that is down but has end points. A peer has an encrypted path only while one of
 * its containers needs encryption.
 */
export function pathsOf({ self, peers, networks, endpoints }: DesiredState): readonly (readonly Path[])[] {
  const gateway = gatewayNetwork(networks.values())
  if (!self || !gateway) return []
  const underlay = underlayMtu(peers.values())
  const stage = encryptionStage({ self, peers })
  const [plain, sealed] = [false, true].map((encrypted) => ({
    encrypted,
    mtu: overlayMtu({ ...gateway, encrypted }, underlay, self.address, stage),
    overheadBytes: underlay - overlayMtu({ mtu: 0, encrypted, subnets: [] }, underlay, self.address, stage),
  }))
  const [encrypting, used] = [new Set<number>(), new Set<number>()]
  const canEncrypt = Boolean(peers.get(self.nodeId)?.encryptionKeys.length)
  for (const endpoint of endpoints.values()) {
    const { encrypted, networkId, nodeNumber } = endpoint
    used.add(nodeNumber)
    if (canEncrypt && hasServed(endpoint) && (encrypted || networks.get(networkId)?.encrypted))
      encrypting.add(nodeNumber)
  }
  return [...peers.values()]
    .filter(({ nodeId }) => nodeId !== self.nodeId)
    .filter(({ number, answersProbes, mayAnswerProbes }) => answersProbes || (mayAnswerProbes && used.has(number)))
    .sort((a, b) => a.number - b.number)
    .map((peer) => (encrypting.has(peer.number) ? [plain!, sealed!] : [plain!]).map((path) => ({ ...path, peer })))
}

/** Sorted ids of this node's tasks that serve by their records, but which have no attached container or which swarmd reports as failed. */
export function deadTasksOf({ self, endpoints }: DesiredState, locals: Iterable<LocalAttachment>): readonly string[] {
  const places = new Set([...locals].flatMap(placesOf))
  const [serving, alive] = [new Set<string>(), new Set<string>()]
  for (const endpoint of endpoints.values()) {
    if (endpoint.nodeNumber !== self?.number || !hasServed(endpoint) || endpoint.serviceId === '') continue
    serving.add(endpoint.taskId)
    if (!endpoint.doubt && placesOf(endpoint).some((place) => places.has(place))) alive.add(endpoint.taskId)
  }
  return [...serving]
    .filter((taskId) => !alive.has(taskId))
    .sort()
    .slice(0, LISTED_MAX)
}

/** Ids of this node's tasks that have an attached container, whether they serve or not. */
export function attachedTasksOf(
  { self, endpoints }: DesiredState,
  locals: Iterable<LocalAttachment>,
): ReadonlySet<string> {
  const places = new Set([...locals].flatMap(placesOf))
  const own = [...endpoints.values()].filter(({ nodeNumber }) => nodeNumber === self?.number)
  return new Set(own.filter((one) => placesOf(one).some((place) => places.has(place))).map(({ taskId }) => taskId))
}

/** Ids of the tasks that serve by their records, by the number of their node. */
export function servingTasksOf({ endpoints }: DesiredState): ReadonlyMap<number, readonly string[]> {
  const serving = [...endpoints.values()].filter((one) => hasServed(one) && one.serviceId !== '')
  const idsOf = (own: readonly OverlayEndpoint[]) => [...new Set(own.map(({ taskId }) => taskId))].slice(0, LISTED_MAX)
  return new Map([...groupBy(serving, ({ nodeNumber }) => nodeNumber)].map(([number, own]) => [number, idsOf(own)]))
}

function placesOf({ networkId, addresses }: Pick<OverlayEndpoint, 'networkId' | 'addresses'>): readonly string[] {
  return addresses.map((address) => `${networkId} ${address}`)
}
