// What a node has to watch, by its records: the paths to its peers, and its own tasks. Pure.

import type { OverlayEndpoint, Peer } from '../../api/data-plane.ts'
import { overlayMtu, underlayMtu } from '../kernel/mtu.ts'
import { gatewayNetwork } from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import { LISTED_MAX } from './path-messages.ts'

/** A tunnel of the gateway network. Overlays share its UDP port and its way. */
export interface Path {
  readonly peer: Peer
  readonly encrypted: boolean
  readonly mtu: number
  /** what the tunnel adds to a packet */
  readonly overheadBytes: number
}

/** The paths of each peer that answers probes. The encrypted one exists only while the peer has a container that needs it. */
export function pathsOf({ self, peers, networks, endpoints }: DesiredState): readonly (readonly Path[])[] {
  const gateway = gatewayNetwork(networks.values())
  if (!self || !gateway) return []
  const underlay = underlayMtu(peers.values())
  const [plain, sealed] = [false, true].map((encrypted) => ({
    encrypted,
    mtu: overlayMtu({ ...gateway, encrypted }, underlay, self.address),
    overheadBytes: underlay - overlayMtu({ mtu: 0, encrypted, subnets: [] }, underlay, self.address),
  }))
  const encrypting = new Set<number>()
  if (peers.get(self.nodeId)?.encryptionKeys.length)
    for (const { encrypted, networkId, nodeNumber, serving } of endpoints.values())
      if (serving && (encrypted || networks.get(networkId)?.encrypted)) encrypting.add(nodeNumber)
  return [...peers.values()]
    .filter(({ nodeId, answersProbes }) => answersProbes && nodeId !== self.nodeId)
    .sort((a, b) => a.number - b.number)
    .map((peer) => (encrypting.has(peer.number) ? [plain!, sealed!] : [plain!]).map((path) => ({ ...path, peer })))
}

/** The tasks of this node that serve by their records, but have no container on any network, or have failed as swarmd says. Sorted. */
export function deadTasksOf({ self, endpoints }: DesiredState, locals: Iterable<LocalAttachment>): readonly string[] {
  const places = new Set([...locals].flatMap(placesOf))
  const [serving, alive] = [new Set<string>(), new Set<string>()]
  for (const endpoint of endpoints.values()) {
    if (endpoint.nodeNumber !== self?.number || !endpoint.serving || endpoint.serviceId === '') continue
    serving.add(endpoint.taskId)
    if (!endpoint.doubt && placesOf(endpoint).some((place) => places.has(place))) alive.add(endpoint.taskId)
  }
  return [...serving]
    .filter((taskId) => !alive.has(taskId))
    .sort()
    .slice(0, LISTED_MAX)
}

function placesOf({ networkId, addresses }: Pick<OverlayEndpoint, 'networkId' | 'addresses'>): readonly string[] {
  return addresses.map((address) => `${networkId} ${address}`)
}
