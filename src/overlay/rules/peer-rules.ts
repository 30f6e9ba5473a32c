// Creates the nftables set elements that depend on the cluster's nodes: the addresses from which tunnel packets are accepted, the nodes
// to which replies of published ports return, and the control ports that containers may not reach.

import { encryptedPortOf, sendsEncrypted } from '../../api/networks/cluster-encryption.ts'
import type { OverlayEndpoint, OverlayNetwork, Peer } from '../../api/networks/data-plane.ts'
import { formatAddress, parseAddress } from '../../lib/ip/cidr.ts'
import {
  type DataPlaneConfig,
  encryptedPeerMark,
  encryptedPeerZone,
  GATEWAY_TUNNEL,
  GATEWAY_TUNNEL_ENCRYPTED,
  type GatewayBlock,
  gatewayBlock,
  gatewayIpv6,
  peerMark,
  peerZone,
} from '../records/data-plane-config.ts'
import { type DesiredState, type Self, usesWireguard } from '../records/desired-state.ts'
import { elementFragment, type Fragment, type SetElement } from './fragment.ts'
import { PROBE_MARKS } from './probe-rules.ts'
import { endpointAddresses } from './service-rules.ts'

export interface PeersView {
  readonly config: DataPlaneConfig
  readonly self: Self | undefined
  readonly peers: Iterable<Peer>
  /** The ingress network. */
  readonly gateway: OverlayNetwork | undefined
  /** TCP ports of the control plane, in addition to those in the peers' records. */
  readonly controlPorts: readonly number[]
}

/** Returns the set elements for one peer. Each peer has a fragment of its own, because a manager may have thousands of peers. */
export function peerFragment(
  { config, self, gateway }: Omit<PeersView, 'peers' | 'controlPorts'>,
  peer: Peer,
): Fragment {
  const address = parseAddress(peer.address)
  const block = gateway && peer.number !== self?.number ? gatewayBlock(config, gateway, peer.number) : undefined
  const accepted: readonly SetElement[] = address
    ? [{ table: 'host', set: `nodes${address.family}`, key: formatAddress(address), value: '' }]
    : []
  return elementFragment([...accepted, ...(block ? entryElements(block, peer.number) : [])])
}

/**
 * Returns the set elements that belong to no single peer: the tunnel ports and control ports of all peers, and this node's own addresses.
 */
export function peersFragment(view: PeersView): Fragment {
  const { config, self, gateway } = view
  const elements: SetElement[] = []
  const tunnels = new Set([config.dataPathPort])
  const sealed = new Set([config.encryptedPort])
  const control = new Set(view.controlPorts)
  let isSparse = false
  for (const peer of view.peers) {
    if (peer.sparse) isSparse = true
    tunnels.add(peer.port)
    sealed.add(encryptedPortOf(peer.port))
    if (sendsEncrypted(peer.encryption)) sealed.add(peer.port)
    if (peer.nodeId === self?.nodeId && peer.encryption === 'on')
      elements.push({ table: 'host', set: 'encrypted_only', key: String(config.dataPathPort), value: '' })
    if (peer.controlPort !== undefined) control.add(peer.controlPort)
  }
  for (const port of tunnels) elements.push({ table: 'host', set: 'tunnels', key: String(port), value: '' })
  for (const port of sealed) elements.push({ table: 'host', set: 'tunnels_sealed', key: String(port), value: '' })
  for (const port of new Set([...tunnels, ...sealed])) {
    elements.push({ table: 'host', set: 'control', key: `udp . ${port}`, value: '' })
    // In a large cluster, this node does not know all nodes, but an unknown node may already accept tunnel packets from this host's
    // address. Containers send from that address too, so they may not reach the tunnel ports at any destination.
    if (isSparse) elements.push({ table: 'host', set: 'control_anywhere', key: String(port), value: '' })
  }
  for (const port of control) {
    elements.push({ table: 'host', set: 'control', key: `tcp . ${port}`, value: '' })
  }
  const own = gateway && self ? gatewayBlock(config, gateway, self.number) : undefined
  for (const tunnel of own ? [GATEWAY_TUNNEL, GATEWAY_TUNNEL_ENCRYPTED] : []) {
    elements.push({ table: 'dataPlane', set: 'own4', key: `"${tunnel}"`, value: own?.address ?? '' })
    elements.push({ table: 'dataPlane', set: 'own6', key: `"${tunnel}"`, value: own?.addressV6 ?? '' })
  }
  for (const address of own ? [config.egressGateway, own.address] : [config.egressGateway]) {
    elements.push({ table: 'dataPlane', set: 'gateways4', key: address, value: '' })
    elements.push({ table: 'dataPlane', set: 'gateways6', key: gatewayIpv6(config, address), value: '' })
  }
  return elementFragment(elements)
}

/** Leaves the port of encrypted networks to the host's programs while this node encrypts nothing. */
export function unusedPortFragment({ encryptedPort }: DataPlaneConfig, state: DesiredState): Fragment {
  const element: SetElement = { table: 'host', set: 'tunnels_unused', key: String(encryptedPort), value: '' }
  return elementFragment(usesWireguard(state) ? [] : [element])
}

function entryElements({ mac, address }: GatewayBlock, number: number): readonly SetElement[] {
  const element = (set: string, value: number): SetElement => ({
    table: 'dataPlane',
    set,
    key: mac,
    value: String(value),
  })
  return [
    element('zones', peerZone(number)),
    element('zones_sealed', encryptedPeerZone(number)),
    element('marks', peerMark(number)),
    element('marks_sealed', encryptedPeerMark(number)),
    { ...element(PROBE_MARKS, encryptedPeerMark(number)), key: address },
  ]
}

/**
 * Drops the packets of a task on an encrypted network if they would travel between nodes unencrypted.
 * @param endpoint the task's end point on the gateway network
 */
export function sealedFragment(config: DataPlaneConfig, endpoint: OverlayEndpoint, gateway: OverlayNetwork): Fragment {
  return elementFragment(
    ([4, 6] as const).flatMap((family) =>
      endpointAddresses(config, endpoint, gateway, family).map(
        (key): SetElement => ({ table: 'dataPlane', set: `sealed${family}`, key, value: '' }),
      ),
    ),
  )
}
