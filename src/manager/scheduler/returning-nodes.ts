// Holds back the placement of a service's tasks for a few seconds while nodes return, after an election or a silence.

import { isUnknown } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import { TIMES } from '../../api/times.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { ageMs } from '../loop/waits.ts'
import { tasksInSlotOf } from '../placement/slot-room.ts'
import type { StoreView } from '../store/types.ts'
import { isRunning } from '../tasks/slots.ts'

/**
 * The tasks that need not wait for returning nodes.
 * @param tasks the waiting tasks of one service
 */
export function readyToPlace(view: StoreView, tasks: readonly Task[], context: ReconcileContext): readonly Task[] {
  if (tasks.length === 0 || awaitsLeaderSearch(view, tasks, context)) return []
  const unknown = view.tasksOfService(tasks[0]!.serviceId).filter(isUnknown)
  if (unknown.length === 0) return tasks
  const isFresh = ({ status, readySince = '' }: Node): boolean =>
    status.state === 'ready' && ageMs(parseTime(readySince), context.nowMs) < TIMES.backAfterSilenceMs
  const returned = view.list('node').filter(isFresh)
  // An unknown task whose node has just returned needs its room back.
  if (unknown.some(({ nodeId }) => returned.some(({ id }) => id === nodeId))) return []
  // If only another node has, the leader itself may have been cut off. A spare that starts now could cost a healthy original its place.
  const mayFollow = ({ unknownSince = '' }: Task): boolean =>
    returned.some(({ readySince = '' }) => readySince > unknownSince)
  const awaited = new Set(unknown.filter(mayFollow).map(({ slot }) => slot))
  return tasks.filter(({ nodeId, slot }) => nodeId !== '' || !awaited.has(slot))
}

/** Tasks whose predecessors run can wait. Otherwise they would all go to the first node that has found the new leader. */
function awaitsLeaderSearch(
  view: StoreView,
  tasks: readonly Task[],
  { nowMs, steadySinceMs }: ReconcileContext,
): boolean {
  if (steadySinceMs === undefined || nowMs - steadySinceMs >= TIMES.backAfterElectionMs) return false
  const canWait = (task: Task): boolean => task.nodeId === '' && tasksInSlotOf(view, task).some(isRunning)
  return tasks.every(canWait) && view.list('node').some(({ status }) => status.state === 'unknown')
}
