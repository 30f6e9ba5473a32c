// Chooses the address ranges that the nodes of a new cluster use internally, and checks whether an existing cluster can change them.

import {
  collides,
  DEFAULT_NODE_RANGES,
  ENTRY_ADDRESS_LABEL,
  NODE_SUBNET_LABEL,
  type NodeRanges,
  nodeRangesOf,
  RESERVED_RANGES,
} from '../../api/networks/node-ranges.ts'
import { subnetsOf } from '../../api/object-facts.ts'
import type { Node } from '../../api/objects.ts'
import { ingressSubnetOf } from '../../api/settings/cluster-settings.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { type Cidr, formatCidr, overlaps, parseCidr } from '../../lib/ip/cidr.ts'
import type { StoreView } from '../store/types.ts'
import { maxNodeNumber } from './node-number.ts'
import { parseRoute, reportedRoutes } from './reported-routes.ts'
import { uniqueLocalPool } from './subnets.ts'

interface SubnetSetting {
  readonly field: keyof NodeRanges
  readonly label: string
  /** Subnets that a new cluster tries if the default overlaps with a route. */
  readonly others: readonly string[]
  readonly excludesNetworks: boolean
  readonly collides: (subnet: string, other: Cidr) => boolean
}

const SUBNET_SETTINGS: readonly SubnetSetting[] = [
  {
    field: 'subnet',
    label: NODE_SUBNET_LABEL,
    // The last of these alternatives also avoids the Docker Engine's default address pools.
    others: ['10.238.0.0/15', '172.16.224.0/19'],
    excludesNetworks: true,
    collides: overlapsWith,
  },
  ...RESERVED_RANGES.map((range) => ({
    ...range,
    collides: (subnet: string, other: Cidr) => collides(range, subnet, other),
  })),
]
const ENTRY_ADDRESSES: readonly string[] = [DEFAULT_NODE_RANGES.entryAddress, '10.237.254.77', '192.168.254.77']

/**
 * Returns the spec for a new cluster. Where a default range overlaps with a route of the first host, a label selects another range. If
 * routes overlap with all candidates, the default stays.
 * @param nearby ranges around the host's addresses. They are avoided like routes if a candidate allows it, and never cause a refusal.
 * @throws {CodedError} INVALID_ARGUMENT if one of the user's subnets overlaps with a route or with the user's ingress subnet
 */
export function withNodeRanges(spec: SwarmSpec, routes: readonly string[], nearby: readonly string[] = []): SwarmSpec {
  const ingress = ingressSubnetOf(spec)
  const routed = routes.flatMap((text) => parseRoute(text) ?? [])
  const avoid = [...routes, ingress ?? ''].flatMap((text) => parseRoute(text) ?? [])
  const near = nearby.flatMap((text) => parseCidr(text) ?? [])
  const chosen: Record<string, string> = {}
  for (const { field, label, others, collides } of SUBNET_SETTINGS) {
    const clashOf = (subnet: string) => avoid.find((other) => collides(subnet, other))
    const told = spec.Labels?.[label]
    const clash = told === undefined ? undefined : clashOf(told)
    if (clash) {
      const text = formatCidr(clash)
      throw refusal(label, told, text === ingress ? `the ingress subnet ${text}` : `the route ${text} of this host`)
    }
    const clear = [DEFAULT_NODE_RANGES[field], ...others].filter((one) => !clashOf(one))
    const best = clear.find((one) => !near.some((range) => collides(one, range))) ?? clear[0]
    if (best && best !== DEFAULT_NODE_RANGES[field]) chosen[label] = best
  }
  const entryOutside = (ranges: readonly Cidr[]): string | undefined =>
    ENTRY_ADDRESSES.find((one) => !ranges.some((range) => overlapsWith(`${one}/32`, range)))
  const entry = entryOutside([...routed, ...near]) ?? entryOutside(routed)
  if (entry && entry !== DEFAULT_NODE_RANGES.entryAddress) chosen[ENTRY_ADDRESS_LABEL] = entry
  return Object.keys(chosen).length === 0 ? spec : { ...spec, Labels: { ...chosen, ...spec.Labels } }
}

/** @throws {CodedError} INVALID_ARGUMENT if `wanted` changes a node subnet to one that the nodes cannot use */
export function requireMovableRanges(view: Pick<StoreView, 'list' | 'cluster'>, wanted: SwarmSpec): void {
  const [now, next] = [nodeRangesOf(view.cluster()?.spec), nodeRangesOf(wanted)]
  const most = maxNodeNumber(wanted)
  const beyond = view.list('node').find(({ number }) => number > most)
  if (beyond)
    throw invalidArgument(`label ${NODE_SUBNET_LABEL}: ${next.subnet} has no address for node ${hostnameOrId(beyond)}`)
  for (const { field, label, excludesNetworks, collides } of SUBNET_SETTINGS) {
    const subnet = next[field]
    if (subnet === now[field]) continue
    const networks = excludesNetworks ? view.list('network') : []
    const network = networks.find((one) => subnetsOf(one).some((cidr) => collides(subnet, cidr)))
    if (network) throw refusal(label, subnet, `network ${network.spec.Name ?? network.id}`)
    const pool = uniqueLocalPool(view)
    if (pool && collides(subnet, pool)) throw refusal(label, subnet, 'the pool from which networks get IPv6 subnets')
    const range = parseCidr(subnet)
    const route =
      range &&
      reportedRoutes(view)
        .overlapping(range)
        .find(({ cidr }) => collides(subnet, cidr))
    if (route) throw refusal(label, subnet, `the route ${formatCidr(route.cidr)} of node ${hostnameOrId(route.node)}`)
  }
}

function overlapsWith(subnet: string, other: Cidr): boolean {
  const cidr = parseCidr(subnet)
  return cidr !== undefined && overlaps(other, cidr)
}

function refusal(label: string, subnet: string | undefined, what: string): Error {
  return invalidArgument(`label ${label}: ${subnet} overlaps with ${what}`)
}

function hostnameOrId({ description, id }: Node): string {
  return description.Hostname ?? id
}
