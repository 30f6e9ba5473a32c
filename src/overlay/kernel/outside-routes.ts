// Lets an overlay hide its addresses only from its own members. All overlays of a node share the data plane's routes, so a packet for the
// outside's 10.0.1.50 would go to the overlay 10.0.1.0/24, whoever sent it. But members use their own link to the overlay, so whatever
// comes from the gateway network means the outside. Routing rules send those packets to a table in which each overlay leads to the host.

import type { OverlayNetwork } from '../../api/networks/data-plane.ts'
import { addressCount, type Cidr, containsCidr, formatCidr, type IpFamily, parseCidr } from '../../lib/ip/cidr.ts'
import {
  type DataPlaneConfig,
  GATEWAY_BRIDGE,
  GATEWAY_TUNNEL,
  GATEWAY_TUNNEL_ENCRYPTED,
  gatewaySubnetV6,
  OUTSIDE_MARK,
  PEER_MARK_BIT,
} from '../records/data-plane-config.ts'
import { type KernelEntry, LOCAL_TABLE, OUTSIDE_TABLE } from './entry.ts'

/**
 * Priority of the routing rule for packets that carry no peer's mark (see `peerMark`). It comes before the rules for the peers, whose
 * priorities start at 10,000, so unmarked packets skip all those rules.
 */
export const UNMARKED_PRIORITY = 9999

/** These rules replace the kernel's first rule, which would keep the address of each overlay's gateway for this node. */
export function outsideRules(family: IpFamily): readonly KernelEntry[] {
  const rule = { kind: 'rule', family, mark: 0, mask: 0, table: OUTSIDE_TABLE } as const
  return [
    { ...rule, priority: 9993, mark: OUTSIDE_MARK, mask: OUTSIDE_MARK },
    // A reply with a peer's mark goes back through that peer, whatever the client's address is.
    {
      ...rule,
      priority: 9994,
      from: GATEWAY_BRIDGE,
      mark: PEER_MARK_BIT,
      mask: PEER_MARK_BIT,
      goto: UNMARKED_PRIORITY,
    },
    { ...rule, priority: 9995, from: GATEWAY_BRIDGE },
    { ...rule, priority: 9996, from: GATEWAY_TUNNEL },
    { ...rule, priority: 9997, from: GATEWAY_TUNNEL_ENCRYPTED },
    { ...rule, priority: 9998, table: LOCAL_TABLE },
  ]
}

/** An overlay such as fd00::/8 may contain a range of the data plane itself, which must stay inside. */
export function outsideRoutes(config: DataPlaneConfig, { subnets }: OverlayNetwork): readonly KernelEntry[] {
  const inside = [gatewaySubnetV6(config), `${config.dnsAddress}/30`].flatMap((text) => parseCidr(text) ?? [])
  return subnets
    .flatMap(({ subnet }) => parseCidr(subnet) ?? [])
    .flatMap((cidr) => without(cidr, inside))
    .map((cidr) => ({
      kind: 'route',
      family: cidr.family,
      table: OUTSIDE_TABLE,
      destination: formatCidr(cidr),
      via: cidr.family === 4 ? config.hostLinkAddress : config.hostLinkAddressV6,
      device: config.dataPlaneLink,
    }))
}

/** The fewest subnets that cover `cidr` except for `holes`. */
function without(cidr: Cidr, holes: readonly Cidr[]): readonly Cidr[] {
  if (holes.some((hole) => containsCidr(hole, cidr))) return []
  if (!holes.some((hole) => containsCidr(cidr, hole))) return [cidr]
  const lower = { ...cidr, prefix: cidr.prefix + 1 }
  return [lower, { ...lower, base: lower.base + addressCount(lower) }].flatMap((half) => without(half, holes))
}
