// Keeps the task of a joiner on the node of the task that it joins (tasks/pods.ts).

import type { Task } from '../../api/objects.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import { ownerTasksOf, taskToJoin, usesHostNetwork } from '../tasks/pods.ts'
import type { Filter } from './filter.ts'

export const NO_OWNER = 'no task to share the network with'

/** The filter for a joiner's task; empty for any other task. */
export function ownerFilter(view: StoreView, task: Task): readonly Filter[] {
  const owner = networkOwnerName(task.serviceLabels)
  if (owner === undefined) return []
  const filter: Filter = {
    check: ({ node }) => taskToJoin(view, task, node.id) !== undefined,
    what: NO_OWNER,
    explain: (nodes) => `no task of ${owner} to share the network with on ${countText(nodes, 'node')}`,
    detail: ({ node }) => {
      const there = ownerTasksOf(view, task).find(({ nodeId }) => nodeId === node.id)
      if (!there) return `its task of ${owner} is not on this node`
      const isRefused = usesHostNetwork(there) && !usesHostNetwork(task)
      return isRefused ? `${owner} is on the network host: put this service on it too` : `${owner} has not started`
    },
    dependsOnTasks: true,
  }
  return [filter]
}
