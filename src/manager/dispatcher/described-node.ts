// The record of a node with a session, after its worker has described it. A node whose engine has stopped with all its containers is down,
// but keeps its session: its published ports still lead to the tasks of other nodes.

import { runsNothing } from '../../api/engine-outage.ts'
import type { Node } from '../../api/objects.ts'
import type { NodeDescription } from '../../api/spec.ts'

/** @param now RFC 3339 */
export function describedNode(node: Node, description: NodeDescription, now: string): Node {
  const { status, downSince } = node
  if (runsNothing(description)) {
    const message = 'its Docker Engine does not answer'
    return { ...node, description, status: { ...status, state: 'down', message }, downSince: downSince || now }
  }
  if (!runsNothing(node.description)) return { ...node, description }
  return { ...node, description, status: { ...status, state: 'ready', message: '' }, downSince: '', readySince: now }
}
