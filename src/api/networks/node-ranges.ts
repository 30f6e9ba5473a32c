// The addresses that the data plane of every node uses for itself, and the cluster's settings that choose them.

import {
  addressCount,
  type Cidr,
  containsCidr,
  formatCidr,
  overlaps,
  parseAddress,
  parseCidr,
} from '../../lib/ip/cidr.ts'
import type { SwarmSpec } from '../spec.ts'

export const NODE_SUBNET_LABEL = 'io.swarmctl.node-subnet'
export const ENTRY_ADDRESS_LABEL = 'io.swarmctl.entry-address'
export const LINK_SUBNET_LABEL = 'io.swarmctl.link-subnet'
export const BACKEND_SUBNET_LABEL = 'io.swarmctl.backend-subnet'
export const IPV6_PREFIX_LABEL = 'io.swarmctl.ipv6-prefix'

export interface NodeRanges {
  /** The node subnet. Its first half is for containers that only need outgoing connections, its second half for WireGuard. */
  readonly subnet: string
  /** The address to which each host redirects published ports. Further nodes on the same host take the following addresses. */
  readonly entryAddress: string
  /** The subnet for the virtual network links between a host and its data planes. Each such link gets a /30 of it. */
  readonly linkSubnet: string
  /** The virtual addresses of the HTTP proxy's back ends. They exist only between a proxy and the data plane of its node. */
  readonly backendSubnet: string
  /** The prefix of the IPv6 addresses on the gateway network and between a data plane and its host. It must be the same on all nodes. */
  readonly ipv6Prefix: string
}

/** The ranges that apply without a setting. */
export const DEFAULT_NODE_RANGES: NodeRanges = {
  subnet: '100.96.0.0/15',
  entryAddress: '172.31.254.77',
  linkSubnet: '169.254.77.0/24',
  backendSubnet: '240.0.0.0/8',
  ipv6Prefix: 'fd73:7761:726d::/48',
}

/** A range inside a special-purpose address space, outside the addresses that networks normally use. */
export interface ReservedRange {
  readonly field: 'linkSubnet' | 'backendSubnet' | 'ipv6Prefix'
  readonly label: string
  readonly summary: string
  readonly space: string
  readonly prefix: number
  /** Parts of `space` that are often in use even if no route points to them. */
  readonly except: readonly string[]
  /** Alternatives that a new cluster tries if the default collides. */
  readonly others: readonly string[]
  /** Whether the cluster's networks must not overlap with the range. */
  readonly excludesNetworks: boolean
  /**
   * Says who is affected if a route of the host overlaps with the range. It is the subject and verb of a message that continues with "not
   * reach what is behind it", such as "the HTTP proxy does".
   */
  readonly losers: string
}

export const RESERVED_RANGES: readonly ReservedRange[] = [
  {
    field: 'linkSubnet',
    label: LINK_SUBNET_LABEL,
    summary: 'the subnet of the link between each host and its data plane',
    space: '169.254.0.0/16',
    prefix: 24,
    // RFC 3927 reserves the first and the last /24. Clouds use 169.254.169.0/24 and 169.254.170.0/24 for metadata, name and time servers.
    except: ['169.254.0.0/24', '169.254.169.0/24', '169.254.170.0/24', '169.254.255.0/24'],
    others: ['169.254.177.0/24', '169.254.237.0/24'],
    excludesNetworks: true,
    losers: 'the host and its containers may',
  },
  {
    field: 'backendSubnet',
    label: BACKEND_SUBNET_LABEL,
    summary: 'the subnet in which the HTTP proxy addresses its back ends',
    space: '240.0.0.0/4',
    prefix: 8,
    except: ['255.0.0.0/8'],
    others: ['247.0.0.0/8', '251.0.0.0/8'],
    excludesNetworks: false,
    losers: 'the HTTP proxy does',
  },
  {
    field: 'ipv6Prefix',
    label: IPV6_PREFIX_LABEL,
    summary: 'the IPv6 prefix that each node uses for its containers’ outbound traffic and for published ports',
    space: 'fd00::/8',
    prefix: 48,
    except: [],
    others: ['fd4e:91c3:5b07::/48', 'fdb2:6a18:e7d9::/48'],
    excludesNetworks: true,
    losers: 'containers on overlay networks do',
  },
]

/** The allowed prefix lengths of the node subnet. Even in a /19, each half has addresses for 4,094 nodes. */
export const NODE_SUBNET_PREFIXES = { min: 15, max: 19 } as const
/** The highest last byte of an entry address. Further nodes on the same host use the addresses above it. */
export const ENTRY_BYTE_MAX = 190

/** The private addresses of RFC 1918. */
export const PRIVATE_SPACE: readonly string[] = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16']
/** Addresses that the Internet does not route: the private ones, and those of RFC 6598 and RFC 2544. */
export const UNROUTED_SPACE: readonly string[] = [...PRIVATE_SPACE, '100.64.0.0/10', '198.18.0.0/15']

export function nodeRangesOf(spec: SwarmSpec | undefined): NodeRanges {
  return {
    subnet: spec?.Labels?.[NODE_SUBNET_LABEL] ?? DEFAULT_NODE_RANGES.subnet,
    entryAddress: spec?.Labels?.[ENTRY_ADDRESS_LABEL] ?? DEFAULT_NODE_RANGES.entryAddress,
    linkSubnet: spec?.Labels?.[LINK_SUBNET_LABEL] ?? DEFAULT_NODE_RANGES.linkSubnet,
    backendSubnet: spec?.Labels?.[BACKEND_SUBNET_LABEL] ?? DEFAULT_NODE_RANGES.backendSubnet,
    ipv6Prefix: spec?.Labels?.[IPV6_PREFIX_LABEL] ?? DEFAULT_NODE_RANGES.ipv6Prefix,
  }
}

/** Returns the default ranges if `known` is undefined, as on a node outside a cluster, or in a state file that an early version has stored. */
export function completeRanges(known: NodeRanges | undefined): NodeRanges {
  return known ?? DEFAULT_NODE_RANGES
}

export function fitsRange({ space, prefix, except }: ReservedRange, text: string): boolean {
  return subnetWithin(text, [space])?.prefix === prefix && !subnetWithin(text, except)
}

/**
 * Whether the route or network `other` overlaps with `subnet`, a candidate for the reserved range. A route that covers the range's whole
 * `space` is ignored. Many hosts route all of 169.254.0.0/16 or fd00::/8; such a route says nothing about the addresses in use, and no
 * candidate could avoid it.
 */
export function collides({ space }: ReservedRange, subnet: string, other: Cidr): boolean {
  const [own, whole] = [parseCidr(subnet), parseCidr(space)]
  return own !== undefined && whole !== undefined && overlaps(own, other) && !containsCidr(other, whole)
}

/** Parses a subnet; undefined unless the text is in canonical notation and the subnet lies within one of `space`. */
export function subnetWithin(text: string, space: readonly string[]): Cidr | undefined {
  const cidr = parseCidr(text)
  if (!cidr || formatCidr(cidr) !== text) return undefined
  return space.map(parseCidr).some((outer) => outer && containsCidr(outer, cidr)) ? cidr : undefined
}

export function isNodeSubnet(text: string): boolean {
  const { prefix = 0 } = subnetWithin(text, UNROUTED_SPACE) ?? {}
  return prefix >= NODE_SUBNET_PREFIXES.min && prefix <= NODE_SUBNET_PREFIXES.max
}

/**
 * Whether the text is a valid `NodeRanges.entryAddress`. It must be a private address, because common firewall recipes recognise containers
 * by their private addresses.
 */
export function isEntryAddress(text: string): boolean {
  const last = Number((parseAddress(text)?.value ?? 0n) & 0xffn)
  return subnetWithin(`${text}/32`, PRIVATE_SPACE) !== undefined && last >= 1 && last <= ENTRY_BYTE_MAX
}

/** The halves of a node subnet, in CIDR notation. */
export function halvesOf({ subnet }: Pick<NodeRanges, 'subnet'>): {
  readonly egress: string
  readonly wireguard: string
} {
  const { base = 0n, prefix = 0 } = parseCidr(subnet) ?? {}
  const first: Cidr = { family: 4, base, prefix: prefix + 1 }
  return { egress: formatCidr(first), wireguard: formatCidr({ ...first, base: base + addressCount(first) }) }
}
