// Ranks nodes for data that a task will follow: a volume that moves, or is copied, gathered, restored or filled. The order is the one in
// which the scheduler would choose them for that task, so that data never undoes the spread of a service.

import type { Node, Task } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { nodeInfoOf } from '../placement/cluster-map.ts'
import { rankOf } from '../placement/placement.ts'
import type { StoreView } from '../store/types.ts'

/** The cost of placing the data on a node. Lower is better. */
type Cost = (nodeId: string) => number

export interface RankRequest {
  /** undefined if no task needs the data now */
  readonly task: Task | undefined
  /** tasks that count on the node that they name, although they are not there yet */
  readonly coming?: readonly Task[]
  /** the ids of the candidates; undefined: all nodes */
  readonly among?: readonly string[]
  /** costs that decide before the spread */
  readonly first?: readonly Cost[]
  /** costs that decide between nodes with equally many tasks of the service */
  readonly amongEquals?: readonly Cost[]
}

/** The best node comes first. No filter applies. */
export function rankNodes(view: StoreView, request: RankRequest): readonly Node[] {
  const { task, coming = [], among, first = [], amongEquals = [] } = request
  const infos = new Map(view.list('node').map((node) => [node.id, nodeInfoOf(node, view)]))
  for (const one of [...coming, ...(task ? [task] : [])])
    for (const { id, nodeId } of view.tasksOfSlot(one.serviceId, one.slot)) infos.get(nodeId)?.remove(id)
  for (const one of coming) infos.get(one.nodeId)?.put(asAssigned(one, one.nodeId))
  const all = [...infos.values()]
  return all
    .filter(({ node }) => among?.includes(node.id) ?? true)
    .map((info) => {
      const costs = (list: readonly Cost[]): readonly number[] => list.map((cost) => cost(info.node.id))
      const spread = task ? rankOf(info, all, task) : [info.cutPeers]
      return { node: info.node, rank: [...costs(first), ...spread, ...costs(amongEquals), info.active] }
    })
    .sort((a, b) => a.rank.map((one, at) => one - b.rank[at]!).find(Boolean) ?? compareText(a.node.id, b.node.id))
    .map(({ node }) => node)
}

export function asAssigned(task: Task, nodeId: string): Task {
  return { ...task, nodeId, status: { ...task.status, state: 'assigned' } }
}
