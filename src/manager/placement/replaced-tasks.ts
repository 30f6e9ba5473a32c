// A task that has a successor is about to leave its node. If it counted when tasks are spread, it would push that successor away, to the
// nodes and zones of the other replicas.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { hasEnded, isLive, newest } from '../tasks/slots.ts'

/**
 * Counts by node id the tasks that were not told to stop yet, although their slot has a newer one.
 * @param tasks of one service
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
