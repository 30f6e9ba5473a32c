// The ranges around the nodes' private addresses, which automatically chosen subnets avoid if there is room elsewhere.

import { privateRanges } from '../../api/networks/private-ranges.ts'
import type { Node } from '../../api/objects.ts'
import { type Cidr, parseCidr } from '../../lib/ip/cidr.ts'
import { CidrTree, type ReadonlyCidrTree } from '../../lib/ip/cidr-tree.ts'
import type { StoreView } from '../store/types.ts'

/** Caches the result under the store's list of nodes, which stays the same array until a node changes. */
const OF_NODES = new WeakMap<readonly Node[], ReadonlyCidrTree<Cidr>>()

/** Empty unless the cluster has `avoidsPrivateRanges`. Nodes that are down count too, because they may return. */
export function avoidedRanges(view: Pick<StoreView, 'cluster' | 'list'>): ReadonlyCidrTree<Cidr> {
  if (!view.cluster()?.avoidsPrivateRanges) return new CidrTree()
  const nodes = view.list('node')
  const ranges =
    OF_NODES.get(nodes) ?? CidrTree.of([...new Set(nodes.flatMap(rangesOf))].flatMap((text) => parseCidr(text) ?? []))
  OF_NODES.set(nodes, ranges)
  return ranges
}

function rangesOf(node: Node): readonly string[] {
  // Either list may be the newer one.
  const reported = [...(node.dataPath?.privateRanges ?? []), ...(node.privateRanges ?? [])]
  // A stored record may have no ranges, and a node behind a NAT advertises an address that none of its links has.
  return [...reported, ...privateRanges([node.status.address, node.dataPathAddress])]
}
