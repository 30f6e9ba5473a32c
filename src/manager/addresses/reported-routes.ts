// The routes of the nodes' hosts. If a cluster network overlaps with a route, containers cannot reach the addresses
// behind that route any more.

import type { DataPlaneProblem } from '../../api/networks/data-plane.ts'
import { collides, nodeRangesOf, RESERVED_RANGES } from '../../api/networks/node-ranges.ts'
import type { Node } from '../../api/objects.ts'
import { type Cidr, containsCidr, formatCidr, overlaps, parseCidr } from '../../lib/ip/cidr.ts'
import { CidrTree, type ReadonlyCidrTree } from '../../lib/ip/cidr-tree.ts'
import { overlappingNetworks } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'

export interface ReportedRoute {
  readonly cidr: Cidr
  /** one of the nodes that report the route */
  readonly node: Node
}

/**
 * Routes with a prefix up to this length count as default routes and are ignored: VPNs split the default route into two
 * or eight routes.
 */
const EVERYWHERE_PREFIX = 3

/** Parses a reported route; undefined for default routes. */
export function parseRoute(text: string): Cidr | undefined {
  const cidr = parseCidr(text)
  return cidr && cidr.prefix > EVERYWHERE_PREFIX ? cidr : undefined
}

/** Caches the result of `reportedRoutes` under the store's list of nodes, which stays the same array until a node changes. */
const OF_NODES = new WeakMap<readonly Node[], ReadonlyCidrTree<ReportedRoute>>()

/** All routes that nodes report, without duplicates. */
export function reportedRoutes(view: Pick<StoreView, 'list'>): ReadonlyCidrTree<ReportedRoute> {
  const nodes = view.list('node')
  const known = OF_NODES.get(nodes)
  if (known) return known
  const reporters = new Map<string, Node>()
  for (const node of nodes) for (const text of node.dataPath?.routes ?? []) reporters.set(text, node)
  const routes = new CidrTree<ReportedRoute>()
  for (const [text, node] of reporters) {
    const cidr = parseRoute(text)
    if (cidr) routes.add(cidr, { cidr, node })
  }
  OF_NODES.set(nodes, routes)
  return routes
}

/**
 * Finds a node's routes that overlap with cluster networks, or with the subnets that every node uses for itself. A route inside an already
 * reported route is skipped, because a VPN has a route for each of its peers.
 */
export function overlapProblems(view: StoreView, routes: readonly string[]): readonly DataPlaneProblem[] {
  const ranges = nodeRangesOf(view.cluster()?.spec)
  const own = parseCidr(ranges.subnet)
  const problems: DataPlaneProblem[] = []
  const told: Cidr[] = []
  const tell = (cidr: Cidr, over: string, subject: string): void => {
    const message = `the route ${formatCidr(cidr)} of this host overlaps with ${over} not reach what is behind it`
    problems.push({ code: 'ROUTE_OVERLAP', message, subject })
    told.push(cidr)
  }
  for (const cidr of routes.flatMap((route) => parseRoute(route) ?? []).sort((a, b) => a.prefix - b.prefix)) {
    if (told.some((wider) => containsCidr(wider, cidr))) continue
    const [network, ...more] = overlappingNetworks(view, [cidr])
    const others = more.length > 0 ? ` and ${more.length} more` : ''
    if (network) tell(cidr, `network ${network.spec.Name ?? network.id}${others}: containers there do`, network.id)
    if (own && overlaps(own, cidr))
      tell(cidr, `${ranges.subnet}, which swarmd uses on every node: containers on overlay networks do`, '')
    for (const range of RESERVED_RANGES) {
      const subnet = ranges[range.field]
      if (collides(range, subnet, cidr)) tell(cidr, `${subnet} (${range.label}): ${range.losers}`, '')
    }
  }
  return problems
}
