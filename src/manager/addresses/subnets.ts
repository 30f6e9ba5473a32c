// Chooses the subnets, gateways and VXLAN id of a new network. These functions only decide; if another network gets a
// subnet or id first, the store refuses the change.

import { createHash } from 'node:crypto'
import { collides, nodeRangesOf, RESERVED_RANGES } from '../../api/networks/node-ranges.ts'
import type { AllocatedSubnet, Network } from '../../api/objects.ts'
import { ingressSubnetOf } from '../../api/settings/cluster-settings.ts'
import type { IpamConfig, NetworkSpec } from '../../api/spec.ts'
import {
  DEFAULT_ADDRESS_POOL,
  DEFAULT_INGRESS_SUBNET,
  DEFAULT_SUBNET_SIZE,
  INGRESS_PREFIX_MAX,
  OTHER_INGRESS_SUBNETS,
} from '../../api/validation/defaults.ts'
import { VXLAN_IDS_OPTION } from '../../api/validation/object-checks.ts'
import { addressCount, type Cidr, formatAddress, formatCidr, overlaps, parseCidr } from '../../lib/ip/cidr.ts'
import { CidrTree, type ReadonlyCidrTree } from '../../lib/ip/cidr-tree.ts'
import { overlappingNetworks } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { reservedAddresses } from './address-pool.ts'
import { avoidedRanges } from './avoided-ranges.ts'

const FIRST_VNI = 4096
const LAST_VNI = 2 ** 24 - 1
/**
 * Parts of the default pool that no provider, Podman, Kubernetes or common VPN uses by default, and far from round numbers. Those take
 * 10.0 to 10.20, 10.32 to 10.48, and 10.64 and above.
 */
const UNCOMMON_POOLS: readonly string[] = ['10.57.0.0/16', '10.59.0.0/16', '10.53.0.0/16', '10.27.0.0/16']

export type NetworkAllocation =
  | { readonly kind: 'allocated'; readonly allocated: NonNullable<Network['allocated']> }
  | {
      readonly kind: 'refused'
      readonly code:
        | 'FAMILIES'
        | 'SUBNET_OVERLAP'
        | 'SUBNETS_EXHAUSTED'
        | 'VNI_TAKEN'
        | 'VNIS_EXHAUSTED'
        | 'SUBNET_TOO_SMALL'
      readonly message: string
    }

export interface AllocateNetworkOptions {
  /** routes of the nodes, which automatically chosen subnets avoid */
  readonly avoid?: Taken
  /** ranges that automatically chosen subnets avoid if there is room elsewhere; by default those around the nodes in the store */
  readonly nearby?: ReadonlyCidrTree<Cidr>
  /** subnets in unanswered proposals, which automatically chosen subnets avoid too */
  readonly proposed?: Taken
}

type Taken = ReadonlyCidrTree<unknown>

const NONE: Taken = new CidrTree()

/**
 * Allocates a VXLAN id and the requested subnets with their gateways. If the user has not requested a subnet, one is chosen automatically.
 * @param id the id of the network, which must not have subnets in `view` yet
 */
export function allocateNetwork(
  view: StoreView,
  id: string,
  spec: NetworkSpec,
  { avoid = NONE, nearby = avoidedRanges(view), proposed = NONE }: AllocateNetworkOptions = {},
): NetworkAllocation {
  const configs = spec.IPAMOptions?.Configs ?? []
  const given = configs.flatMap((config): readonly Given[] => {
    const cidr = parseCidr(config.Subnet ?? '')
    return cidr ? [{ config, cidr }] : []
  })
  const families = familiesProblem(spec, given)
  if (families !== undefined) return { kind: 'refused', code: 'FAMILIES', message: families }
  for (const { cidr } of given) {
    const [clash] = overlappingNetworks(view, [cidr])
    if (clash) return overlap(cidr, clash)
    const own = overlappedRange(view, cidr)
    if (own) {
      const message = `${OVERLAP}: subnet ${formatCidr(cidr)} overlaps with ${own}, which swarmd uses on every node`
      return { kind: 'refused', code: 'SUBNET_OVERLAP', message }
    }
  }
  const subnets = given.map(({ config, cidr }) => subnetOf(config, cidr))
  if (spec.EnableIPv4 !== false && !given.some(({ cidr }) => cidr.family === 4)) {
    // Prefer a subnet that is not near a node and overlaps with no host route.
    // If routes cover all pools (for example 10.0.0.0/8 behind a VPN), accept an overlap.
    // As a last resort, take a subnet that an unanswered proposal has chosen, because that proposal may still fail.
    const cidr = spec.Ingress
      ? ingressSubnet(view, avoid, nearby)
      : (distantSubnet(view, nearby, [avoid, proposed]) ??
        nextSubnet(view, [avoid, proposed]) ??
        distantSubnet(view, nearby, [proposed]) ??
        nextSubnet(view, [proposed]) ??
        nextSubnet(view, []))
    if (!cidr) return { kind: 'refused', code: 'SUBNETS_EXHAUSTED', message: poolsExhausted(view) }
    const [clash] = overlappingNetworks(view, [cidr])
    if (clash) return overlap(cidr, clash)
    subnets.unshift(subnetOf({}, cidr))
  }
  if (spec.EnableIPv6 && !given.some(({ cidr }) => cidr.family === 6)) {
    const pool = uniqueLocalPool(view)
    const cidr = pool && view.subnets().firstFree(pool, 64, [proposed])
    if (!cidr) return { kind: 'refused', code: 'SUBNETS_EXHAUSTED', message: NO_IPV6_SUBNET }
    subnets.push(subnetOf({}, cidr))
  }
  const small = spec.Ingress
    ? given.find(({ cidr }) => cidr.family === 4 && cidr.prefix > INGRESS_PREFIX_MAX)
    : undefined
  if (small) {
    const message = `subnet ${formatCidr(small.cidr)} is too small for an ingress network, in which each node has a block: use at least a /${INGRESS_PREFIX_MAX}`
    return { kind: 'refused', code: 'SUBNET_TOO_SMALL', message }
  }
  return withVni(view, id, spec, subnets)
}

function familiesProblem(spec: NetworkSpec, given: readonly Given[]): string | undefined {
  if (spec.EnableIPv4 !== false) return undefined
  if (spec.Ingress) return 'an ingress network needs IPv4: omit --ipv4=false'
  const four = given.find(({ cidr }) => cidr.family === 4)
  if (four) return `IPv4 is disabled for the network, but it has the subnet ${formatCidr(four.cidr)}`
  if (!spec.EnableIPv6 && given.length === 0) return 'IPv4 cannot be disabled in a Swarm scoped network without IPv6'
  return undefined
}

interface Given {
  readonly config: IpamConfig
  readonly cidr: Cidr
}

const OVERLAP = 'Pool overlaps with other one on this address space'

/** The nodes' internal address range that overlaps with `cidr`, if any. No network may use such a subnet. */
function overlappedRange(view: Pick<StoreView, 'cluster'>, cidr: Cidr): string | undefined {
  const ranges = nodeRangesOf(view.cluster()?.spec)
  const own = parseCidr(ranges.subnet)
  if (own && overlaps(own, cidr)) return ranges.subnet
  const hit = RESERVED_RANGES.find((range) => range.excludesNetworks && collides(range, ranges[range.field], cidr))
  return hit && ranges[hit.field]
}

/**
 * Chooses the ingress network's subnet: the one in the cluster's settings, if there is one. Otherwise the first default subnet that
 * overlaps with no network, preferably one that also overlaps with no host route and is not near a node.
 */
function ingressSubnet(view: StoreView, avoid: Taken, nearby: Taken): Cidr | undefined {
  const told = ingressSubnetOf(view.cluster()?.spec)
  const configured = told === undefined ? undefined : parseCidr(told)
  if (configured && !overlappedRange(view, configured)) return configured
  const free = [DEFAULT_INGRESS_SUBNET, ...OTHER_INGRESS_SUBNETS].flatMap((text) => {
    const cidr = parseCidr(text)
    return cidr && overlappingNetworks(view, [cidr]).length === 0 && !overlappedRange(view, cidr) ? [cidr] : []
  })
  const clear = free.filter((cidr) => avoid.overlapping(cidr).length === 0)
  return (
    clear.find((cidr) => nearby.overlapping(cidr).length === 0) ??
    clear[0] ??
    free[0] ??
    parseCidr(DEFAULT_INGRESS_SUBNET)
  )
}

function overlap(cidr: Cidr, other: Network): NetworkAllocation {
  const theirs = (other.allocated?.subnets ?? []).map(({ subnet }) => subnet).join(', ')
  const message = `${OVERLAP}: subnet ${formatCidr(cidr)} overlaps with network ${other.spec.Name ?? other.id} (${theirs})`
  return { kind: 'refused', code: 'SUBNET_OVERLAP', message }
}

function subnetOf(config: IpamConfig, cidr: Cidr): AllocatedSubnet {
  const range = config.IPRange ? parseCidr(config.IPRange) : undefined
  const auxiliary = config.AuxiliaryAddresses ?? {}
  const subnet = formatCidr(cidr)
  const ipRange = range ? formatCidr(range) : ''
  const bare = { subnet, gateway: '', ipRange, ...(Object.keys(auxiliary).length === 0 ? {} : { auxiliary }) }
  return { ...bare, gateway: config.Gateway || firstUsable(bare, range ?? cidr) }
}

/** The first address of the range that is not reserved, as in libnetwork. */
function firstUsable(subnet: AllocatedSubnet, range: Cidr): string {
  const taken = reservedAddresses(subnet)
  const end = range.base + addressCount(range)
  for (let value = range.base; value < end; value++) {
    if (!taken.has(value)) return formatAddress({ family: range.family, value })
  }
  return formatAddress({ family: range.family, value: range.base })
}

function poolsOf(view: Pick<StoreView, 'cluster'>): { readonly pools: readonly string[]; readonly size: number } {
  const cluster = view.cluster()
  const pools = cluster?.defaultAddressPools.length ? cluster.defaultAddressPools : [DEFAULT_ADDRESS_POOL]
  return { pools, size: cluster?.subnetSize || DEFAULT_SUBNET_SIZE }
}

function poolsExhausted(view: Pick<StoreView, 'cluster'>): string {
  const { pools, size } = poolsOf(view)
  return `could not find an available, non-overlapping IPv4 address pool among the defaults to assign to the network: no free /${size} is left in ${pools.join(', ')}`
}

/**
 * The first free subnet that is not near a node, unless the search has had to pass a node's range. People number their networks upwards, so
 * the range after a node's is the likeliest to be a peered network.
 */
function distantSubnet(view: StoreView, nearby: ReadonlyCidrTree<Cidr>, avoid: readonly Taken[]): Cidr | undefined {
  const taken = [...avoid, nearby]
  const first = nextSubnet(view, taken)
  const pool = parseCidr(DEFAULT_ADDRESS_POOL)
  const hasPassedNode = first && pool && nearby.overlapping(pool).some(({ base }) => base < first.base)
  return (hasPassedNode && nextSubnet(view, taken, UNCOMMON_POOLS)) || first
}

/** The first subnet in `pools` that overlaps with no network and with nothing in `avoid`. */
function nextSubnet(view: StoreView, avoid: readonly Taken[], pools = poolsOf(view).pools): Cidr | undefined {
  const { size } = poolsOf(view)
  // Other networks never get the ingress network's subnet, so that users can remove and recreate the ingress network.
  const { subnet, entryAddress } = nodeRangesOf(view.cluster()?.spec)
  const kept = [ingressSubnetOf(view.cluster()?.spec) ?? DEFAULT_INGRESS_SUBNET, subnet, `${entryAddress}/32`]
  const taken = [...avoid, CidrTree.of(kept.flatMap((text) => parseCidr(text) ?? []))]
  for (const pool of pools.flatMap((text) => parseCidr(text) ?? [])) {
    const found = view.subnets().firstFree(pool, size, taken)
    if (found) return found
  }
  return undefined
}

const NO_IPV6_SUBNET =
  'could not find an available, non-overlapping IPv6 address pool among the defaults to assign to the network'

/** The pool of IPv6 subnets by RFC 4193: a /48 prefix from the cluster's id, with 65,536 subnets of length 64. */
export function uniqueLocalPool(view: Pick<StoreView, 'cluster'>): Cidr | undefined {
  const digest = createHash('sha256')
    .update(view.cluster()?.id ?? '')
    .digest('hex')
  return parseCidr(`fd${digest.slice(0, 2)}:${digest.slice(2, 6)}:${digest.slice(6, 10)}::/48`)
}

/**
 * Chooses the network's VXLAN id, unless the user has. Nodes may still have kernel entries for a removed network, whose packets must not
 * reach a new one. So the VXLAN id is derived from the network's id, which is never reused.
 */
function withVni(
  view: StoreView,
  id: string,
  spec: NetworkSpec,
  subnets: readonly AllocatedSubnet[],
): NetworkAllocation {
  const [wanted = ''] = (spec.DriverConfiguration?.Options?.[VXLAN_IDS_OPTION] ?? '').split(',')
  if (wanted !== '') {
    const owner = view.networkWithVni(Number(wanted))
    if (!owner) return { kind: 'allocated', allocated: { vni: Number(wanted), subnets } }
    const message = `requested vxlan id ${wanted} is in use by network ${owner.spec.Name ?? owner.id}`
    return { kind: 'refused', code: 'VNI_TAKEN', message }
  }
  const count = LAST_VNI - FIRST_VNI + 1
  const first = createHash('sha256').update(id).digest().readUInt32BE() % count
  for (let step = 0; step < count; step++) {
    const vni = FIRST_VNI + ((first + step) % count)
    if (!view.networkWithVni(vni)) return { kind: 'allocated', allocated: { vni, subnets } }
  }
  return {
    kind: 'refused',
    code: 'VNIS_EXHAUSTED',
    message: `no free vxlan id is left from ${FIRST_VNI} to ${LAST_VNI}`,
  }
}
