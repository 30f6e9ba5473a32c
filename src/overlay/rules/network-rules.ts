// Creates the nftables set elements that depend on the cluster's networks. They allow forwarding within an overlay, and recognise clients
// that have an address of a cluster network. The host masquerades those of the gateway network, and client-rules.ts decides on the others.

import type { OverlayNetwork } from '../../api/networks/data-plane.ts'
import { type Cidr, containsCidr, formatCidr, parseCidr } from '../../lib/ip/cidr.ts'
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
  return elementFragment([...elements, ...subnetElements('dataPlane', overlays), ...subnetElements('host', gateway)])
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
