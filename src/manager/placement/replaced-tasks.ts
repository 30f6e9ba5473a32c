// A task that is being replaced is about to leave its node, so it must not count when tasks are spread. Otherwise its successor would avoid
// that node, and go to the nodes and zones of the other replicas.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { hasEnded, isLive, newest } from '../tasks/slots.ts'

/**
 * By node id: the number of tasks that already have a successor in their slot, but were not told to stop yet.
 * @param tasks the tasks of one service
 */
export function replacedTasks(tasks: readonly Task[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  const live = tasks.filter((task) => task.slot > 0 && isLive(task) && !hasEnded(task))
  for (const [, slot] of groupBy(live, (task) => task.slot)) {
    const successor = newest(slot)
    for (const task of slot)
      if (task !== successor && occupiesNode(task)) counts.set(task.nodeId, (counts.get(task.nodeId) ?? 0) + 1)
  }
  return counts
}
