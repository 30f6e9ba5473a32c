// A job's task on a silent node may still be at work, and a second one would do that work again. So the job waits a while for the node.

import { isUnknown } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import { TIMES } from '../../api/times.ts'
import { parseTime } from '../../lib/time/clock.ts'

/** Whether the node may still run its containers, although it is down. */
function isOnlySilent(node: Node | undefined): boolean {
  if (!node || node.spec.Availability === 'drain') return false
  return node.stoppingTaskIds === undefined && node.description.EngineOutage !== 'no-containers'
}

/** Until when the job waits for the nodes of these tasks; undefined if it does not. A time further ahead comes from a wrong clock. */
export function awaitsNodeUntilMs(
  tasks: readonly Task[],
  nodeOf: (nodeId: string) => Node | undefined,
  nowMs: number,
): number | undefined {
  return tasks
    .filter((task) => task.jobIteration !== undefined && isUnknown(task) && isOnlySilent(nodeOf(task.nodeId)))
    .map(({ unknownSince = '' }) => parseTime(unknownSince) + TIMES.silentJobMs)
    .find((endMs) => endMs > nowMs && endMs <= nowMs + TIMES.silentJobMs)
}

/** What a time limit for these tasks gains, because the wait for a silent node must not use up the time of the second attempt. */
export function silentJobExtraMs(tasks: readonly Task[]): number {
  const hasWaited = (task: Task): boolean =>
    task.jobIteration !== undefined && (isUnknown(task) || task.origin?.isAfterLostNode === true)
  return tasks.some(hasWaited) ? TIMES.silentJobMs : 0
}
