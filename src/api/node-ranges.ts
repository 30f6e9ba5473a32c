// The IPv4 addresses that the data plane of every node uses for itself, and the cluster's settings that choose them.

import { addressCount, type Cidr, containsCidr, formatCidr, parseAddress, parseCidr } from '../lib/cidr.ts'
import type { SwarmSpec } from './spec.ts'

export const NODE_SUBNET_LABEL = 'io.swarmctl.node-subnet'
export const ENTRY_ADDRESS_LABEL = 'io.swarmctl.entry-address'
/** From this level on, managers tell nodes their ranges. */
export const NODE_RANGES_FEATURE_LEVEL = 7

export interface NodeRanges {
  /** Its first half is for containers that only need outgoing connections, its second half for WireGuard. */
  readonly subnet: string
  /** Published ports lead to this address on each host. Further nodes on one host take the next addresses. */
  readonly entryAddress: string
}

/** The ranges without a setting. Older versions know no others. */
export const DEFAULT_NODE_RANGES: NodeRanges = { subnet: '100.96.0.0/15', entryAddress: '172.31.254.77' }

/** Half of the smallest node subnet has an address for each node number. */
export const NODE_SUBNET_PREFIXES = { min: 15, max: 19 } as const
/** The last byte of an entry address leaves room for all nodes that can share a host. */
export const ENTRY_BYTE_MAX = 190

/** The private addresses of RFC 1918. */
export const PRIVATE_SPACE: readonly string[] = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16']
/** Addresses that the Internet does not route: the private ones, and those of RFC 6598 and RFC 2544. */
export const UNROUTED_SPACE: readonly string[] = [...PRIVATE_SPACE, '100.64.0.0/10', '198.18.0.0/15']

export function nodeRangesOf(spec: SwarmSpec | undefined): NodeRanges {
  return {
    subnet: spec?.Labels?.[NODE_SUBNET_LABEL] ?? DEFAULT_NODE_RANGES.subnet,
    entryAddress: spec?.Labels?.[ENTRY_ADDRESS_LABEL] ?? DEFAULT_NODE_RANGES.entryAddress,
  }
}

/** The subnet, if the text is its usual notation and it lies in one of the subnets of `space`. */
export function subnetWithin(text: string, space: readonly string[]): Cidr | undefined {
  const cidr = parseCidr(text)
  if (!cidr || formatCidr(cidr) !== text) return undefined
  return space.map(parseCidr).some((outer) => outer && containsCidr(outer, cidr)) ? cidr : undefined
}

export function isNodeSubnet(text: string): boolean {
  const { prefix = 0 } = subnetWithin(text, UNROUTED_SPACE) ?? {}
  return prefix >= NODE_SUBNET_PREFIXES.min && prefix <= NODE_SUBNET_PREFIXES.max
}

/** An entry address is private, because common firewall recipes recognise containers by private addresses. */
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
