// Updates the record of a connected node from its worker's description. A node whose engine has stopped with all its containers is down,
// but keeps its session, because its published ports still forward to tasks on other nodes.

import type { Node } from '../../api/objects.ts'
import { runsNothing } from '../../api/observe/engine-outage.ts'
import type { NodeDescription } from '../../api/spec.ts'

/** @param now the current time (RFC 3339) */
export function describedNode(node: Node, description: NodeDescription, now: string): Node {
  const { status, downSince } = node
  if (runsNothing(description)) {
    const message = 'its Docker Engine does not answer'
    return { ...node, description, status: { ...status, state: 'down', message }, downSince: downSince || now }
  }
  if (!runsNothing(node.description)) return { ...node, description }
  return { ...node, description, status: { ...status, state: 'ready', message: '' }, downSince: '', readySince: now }
}
