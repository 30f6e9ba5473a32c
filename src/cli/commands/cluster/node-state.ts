// What the managers say about a node's connection to them.

import type { NodeJson } from '../../../api/responses/docker-json.ts'

export function isReady(node: NodeJson | undefined): boolean {
  return node?.Status?.State === 'ready'
}

/** Whether the node is a manager that takes part in the consensus. */
export function isReachable(node: NodeJson): boolean {
  return node.ManagerStatus?.Reachability === 'reachable'
}
