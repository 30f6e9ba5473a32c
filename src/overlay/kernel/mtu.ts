// The MTU of overlays: the smallest MTU between nodes, minus the size of the headers that the tunnel adds.

import type { EncryptionStage } from '../../api/networks/cluster-encryption.ts'
import type { OverlayNetwork, Peer } from '../../api/networks/data-plane.ts'

/** Headers that a VXLAN adds: Ethernet 14, VXLAN 8, UDP 8 and IPv4 20 bytes. */
const VXLAN_OVERHEAD = 50
/** An outer IPv6 header is 20 bytes longer than an IPv4 header. */
const IPV6_EXTRA = 20
/** Headers in encrypted networks: 50 bytes for VXLAN and 80 for WireGuard. */
const ENCRYPTED_OVERHEAD = 130
const UNDERLAY_DEFAULT = 1500
const IPV6_MIN = 1280
const IPV4_MIN = 576

/** Returns the smallest MTU that a node reports; if no node reports one, the MTU of Ethernet. */
export function underlayMtu(peers: Iterable<Peer>): number {
  let smallest = 0
  for (const { mtu } of peers) if (mtu > 0 && (smallest === 0 || mtu < smallest)) smallest = mtu
  return smallest === 0 ? UNDERLAY_DEFAULT : smallest
}

/**
 * MTU of an overlay's bridge, tunnel and containers.
 * @param underlay the smallest MTU between the nodes
 * @param vtep this node's tunnel address
 * @param stage the cluster's stage of encryption; the MTU falls before the first packet goes through WireGuard
 */
export function overlayMtu(
  network: Pick<OverlayNetwork, 'mtu' | 'encrypted' | 'subnets'>,
  underlay: number,
  vtep: string,
  stage: EncryptionStage = 'off',
): number {
  if (network.mtu > 0) return network.mtu
  const isEncrypted = network.encrypted || stage !== 'off'
  const overhead = (isEncrypted ? ENCRYPTED_OVERHEAD : VXLAN_OVERHEAD) + (vtep.includes(':') ? IPV6_EXTRA : 0)
  const floor = network.subnets.some(({ subnet }) => subnet.includes(':')) ? IPV6_MIN : IPV4_MIN
  return Math.max(underlay - overhead, floor)
}

/** MTU of the VXLAN that tries the way through WireGuard. Its largest packet fills the tunnel, as those of the overlays will. */
export function trialMtu(underlay: number, vtep: string): number {
  return overlayMtu({ mtu: 0, encrypted: true, subnets: [] }, underlay, vtep)
}

/** Whether a link with this MTU can carry IPv6. The kernel disables IPv6 on links below IPV6_MIN. 0 means that no MTU is configured. */
export function carriesIpv6(mtu: number): boolean {
  return mtu === 0 || mtu >= IPV6_MIN
}
