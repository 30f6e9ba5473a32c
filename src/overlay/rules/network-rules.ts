// Creates the nftables set elements that depend on the cluster's networks. They allow forwarding within an overlay, and recognise clients
// that have an address of a cluster network. The host masquerades those of the gateway network and of the overlays' bridges, and
// client-rules.ts decides on the others.

import type { OverlayNetwork } from '../../api/networks/data-plane.ts'
import {
  addressCount,
  type Cidr,
  containsCidr,
  formatCidr,
  parseAddress,
  parseCidr,
  widthOf,
} from '../../lib/ip/cidr.ts'
import {
  bridgeMac,
  bridgeName,
  type DataPlaneConfig,
  gatewaySubnetV6,
  tunnelName,
} from '../records/data-plane-config.ts'
import { GATEWAY_MACS } from './balanced-replies.ts'
import { elementFragment, type Fragment, type SetElement } from './fragment.ts'

/** Returns one fragment for all networks, since their subnets go into one set, where ranges must not overlap. */
export function networksFragment(config: DataPlaneConfig, networks: Iterable<OverlayNetwork>): Fragment {
  const all = [...networks]
  const elements: SetElement[] = []
  for (const network of all) {
    if (network.ingress) continue
    const bridge = bridgeName(network)
    elements.push({ table: 'dataPlane', set: 'overlays', key: `"${bridge}" . "${bridge}"`, value: '' })
    elements.push({ table: 'balanced', set: GATEWAY_MACS, key: `"${tunnelName(network)}"`, value: bridgeMac(network) })
  }
  const subnets = all.flatMap((network) => network.subnets.map(({ subnet }) => ({ network, cidr: parseCidr(subnet) })))
  const overlays = subnets.flatMap(({ network, cidr }) => (cidr && !network.ingress ? [cidr] : []))
  const fixed = [config.egressSubnet, config.wireguardSubnet, gatewaySubnetV6(config)].flatMap(
    (text) => parseCidr(text) ?? [],
  )
  const gateway = [...subnets.flatMap(({ network, cidr }) => (cidr && network.ingress ? [cidr] : [])), ...fixed]
  const bridges = all.flatMap((network) => (network.ingress ? [] : network.subnets.flatMap(bridgeAddresses)))
  return elementFragment([
    ...elements,
    ...subnetElements('dataPlane', overlays),
    ...subnetElements('host', [...gateway, ...bridges]),
  ])
}

/**
 * The addresses that the kernel takes for its own on an overlay's bridge: the gateway, the subnet's first address, and IPv4's broadcast
 * address. The entry node hides a client that has one of them; one with the broadcast address would otherwise get no refusals.
 */
function bridgeAddresses({ subnet, gateway }: OverlayNetwork['subnets'][number]): readonly Cidr[] {
  const [cidr, own] = [parseCidr(subnet), parseAddress(gateway)]
  if (!cidr || !own) return []
  const { family, base } = cidr
  const broadcast = family === 4 ? [base + addressCount(cidr) - 1n] : []
  return [own.value, base, ...broadcast].map((value) => ({ family, base: value, prefix: widthOf(family) }))
}

/** Returns a set element for each subnet. nft refuses overlapping ranges, so subnets within another one are left out. */
function subnetElements(table: 'host' | 'dataPlane', cidrs: readonly Cidr[]): readonly SetElement[] {
  const sorted = [...cidrs].sort(
    (a, b) => a.family - b.family || Number(a.base > b.base) - Number(a.base < b.base) || a.prefix - b.prefix,
  )
  const kept: Cidr[] = []
  for (const cidr of sorted) {
    const last = kept.at(-1)
    if (!last || !containsCidr(last, cidr)) kept.push(cidr)
  }
  return kept.map((cidr) => ({ table, set: `subnets${cidr.family}`, key: formatCidr(cidr), value: '' }))
}
