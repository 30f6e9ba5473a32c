// Nodes whose address has another family than the cluster's. They can join, but the kernel has no tunnels between IPv4 and IPv6.

import type { Node } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import type { StoreView } from '../store/types.ts'
import { whyNode } from './nodes.ts'
import { ofNode } from './problem.ts'

const addressOf = (node: Node): string => node.dataPathAddress || node.status.address
const familyOf = (node: Node): string => (addressOf(node).includes(':') ? 'IPv6' : 'IPv4')

/** The cluster's address family is that of most nodes; in a tie, that of the node with the lowest number. */
export function otherFamilies(view: StoreView, present: readonly Node[]): readonly ProblemJson[] {
  const nodes = present.filter((node) => addressOf(node) !== '')
  const [six, four] = ['IPv6', 'IPv4'].map((family) => nodes.filter((node) => familyOf(node) === family))
  if (!six?.length || !four?.length) return []
  const first = (some: readonly Node[]): number => Math.min(...some.map(({ number }) => number))
  const isSix = (six.length - four.length || first(four) - first(six)) > 0
  const family = isSix ? 'IPv6' : 'IPv4'
  return (isSix ? four : six).map((node) =>
    ofNode(node, 'address', {
      Kind: 'node-fault',
      Severity: 'critical',
      Summary: `node ${node.description.Hostname || node.id} has no tunnels to the nodes that use ${family}`,
      Cause: `its address ${addressOf(node)} is ${familyOf(node)}, and all nodes need the same family`,
      Advice: `Drain the node, let it leave, and join it again with an ${family} address as --advertise-addr or --data-path-addr.`,
      Command: whyNode(view, node),
      Since: '',
    }),
  )
}
