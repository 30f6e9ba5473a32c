// Chooses the numbers of new nodes. A node's number decides which block of the ingress network's subnet the node has. A
// new node gets the number after the highest one, so that the number of a removed node is reused as late as possible.

import { nodeRangesOf } from '../../api/networks/node-ranges.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import { CodedError } from '../../lib/errors.ts'
import { addressCount, parseCidr } from '../../lib/ip/cidr.ts'
import type { StoreView } from '../store/types.ts'

/** No ingress network has an address block for a node number above this. Nodes get higher numbers only when all others are taken. */
export const MAX_INGRESS_NODE_NUMBER = 4094
/** The data plane stores the node number in 13 bits of a conntrack zone. */
const MAX_NODE_NUMBER = 8190

/** The highest node number that a cluster with this spec allows: each node needs an address in the second half of the node subnet. */
export function maxNodeNumber(spec: SwarmSpec | undefined): number {
  const subnet = parseCidr(nodeRangesOf(spec).subnet)
  return subnet ? Math.min(MAX_NODE_NUMBER, Number(addressCount(subnet)) / 2 - 2) : MAX_INGRESS_NODE_NUMBER
}

/**
 * A free number for a new node; undefined if the cluster is full. If another node gets the number first, the store refuses the new node.
 * @param inFlight the node numbers that unanswered proposals have already taken
 */
export function nextNodeNumber(
  view: Pick<StoreView, 'list' | 'cluster'>,
  inFlight: ReadonlySet<number> = new Set(),
): number | undefined {
  const used = new Uint8Array(maxNodeNumber(view.cluster()?.spec) + 1)
  for (const { number } of view.list('node')) used[number] = 1
  for (const number of [0, ...inFlight]) used[number] = 1
  const highest = used.lastIndexOf(1)
  const number = highest < MAX_INGRESS_NODE_NUMBER ? highest + 1 : used.indexOf(0)
  return number > 0 ? number : undefined
}

export function clusterFull(view: Pick<StoreView, 'cluster'>): CodedError {
  const most = maxNodeNumber(view.cluster()?.spec)
  return new CodedError('CLUSTER_FULL', `the cluster has ${most} nodes, which is the most it can have`)
}
