// Chooses the nodes' own address ranges for a new cluster, and checks whether an existing cluster can move to others.

import { ingressSubnetOf } from '../../api/cluster-settings.ts'
import { hasFixedRanges } from '../../api/data-plane.ts'
import { DEFAULT_NODE_RANGES, ENTRY_ADDRESS_LABEL, NODE_SUBNET_LABEL, nodeRangesOf } from '../../api/node-ranges.ts'
import type { Node } from '../../api/objects.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { type Cidr, formatCidr, overlaps, parseCidr } from '../../lib/cidr.ts'
import { overlappingNetwork } from '../store/indexes.ts'
import type { StoreView } from '../store/types.ts'
import { parseRoute, reportedRoutes } from './reported-routes.ts'

/** In this order. The last subnet lies outside the engine's default pools too. */
const SUBNETS: readonly string[] = [DEFAULT_NODE_RANGES.subnet, '10.238.0.0/15', '172.16.224.0/19']
const ENTRY_ADDRESSES: readonly string[] = [DEFAULT_NODE_RANGES.entryAddress, '10.237.254.77', '192.168.254.77']

/**
 * The spec of a new cluster, with a setting for each range whose default the first host has a route into. If routes cover all
 * candidates, the default stays.
 * @throws {CodedError} INVALID_ARGUMENT if the user's node subnet overlaps with a route or with the user's ingress subnet
 */
export function withNodeRanges(spec: SwarmSpec, routes: readonly string[]): SwarmSpec {
  const ingress = ingressSubnetOf(spec)
  const avoid = [...routes, ...(ingress === undefined ? [] : [ingress])].flatMap((text) => parseRoute(text) ?? [])
  const told = spec.Labels?.[NODE_SUBNET_LABEL]
  const clash = told === undefined ? undefined : overlapOf(told, avoid)
  if (clash) {
    const text = formatCidr(clash)
    throw refusal(told, text === ingress ? `the ingress subnet ${text}` : `the route ${text} of this host`)
  }
  const subnet = SUBNETS.find((one) => !overlapOf(one, avoid))
  const entry = ENTRY_ADDRESSES.find(
    (one) =>
      !overlapOf(
        `${one}/32`,
        routes.flatMap((text) => parseRoute(text) ?? []),
      ),
  )
  const chosen = {
    ...(subnet && subnet !== DEFAULT_NODE_RANGES.subnet && { [NODE_SUBNET_LABEL]: subnet }),
    ...(entry && entry !== DEFAULT_NODE_RANGES.entryAddress && { [ENTRY_ADDRESS_LABEL]: entry }),
  }
  return Object.keys(chosen).length === 0 ? spec : { ...spec, Labels: { ...chosen, ...spec.Labels } }
}

/** @throws {CodedError} INVALID_ARGUMENT if the spec has another node subnet than the cluster, and the nodes cannot move to it */
export function requireMovableRanges(view: Pick<StoreView, 'list' | 'cluster'>, wanted: SwarmSpec): void {
  const { subnet } = nodeRangesOf(wanted)
  const cidr = parseCidr(subnet)
  if (!cidr || subnet === nodeRangesOf(view.cluster()?.spec).subnet) return
  const network = overlappingNetwork(view.list('network'), [cidr])
  if (network) throw refusal(subnet, `network ${network.spec.Name ?? network.id}`)
  const route = reportedRoutes(view).find((one) => overlaps(one.cidr, cidr))
  if (route) throw refusal(subnet, `the route ${formatCidr(route.cidr)} of node ${nameOf(route.node)}`)
  const old = view
    .list('node')
    .find(({ status, dataPath }) => status.state === 'ready' && dataPath && hasFixedRanges(dataPath))
  if (old && subnet !== DEFAULT_NODE_RANGES.subnet)
    throw invalidArgument(`label ${NODE_SUBNET_LABEL}: upgrade swarmd on node ${nameOf(old)} first`)
}

function overlapOf(text: string, others: readonly Cidr[]): Cidr | undefined {
  const cidr = parseCidr(text)
  return cidr && others.find((other) => overlaps(other, cidr))
}

function refusal(subnet: string | undefined, what: string): Error {
  return invalidArgument(`label ${NODE_SUBNET_LABEL}: ${subnet} overlaps with ${what}`)
}

function nameOf({ description, id }: Node): string {
  return description.Hostname ?? id
}
