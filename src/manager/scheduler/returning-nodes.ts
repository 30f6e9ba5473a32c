// Holds back the placement of a service's tasks for a few seconds while nodes return, after an election, after a silence, or as new nodes.

import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import { TIMES } from '../../api/times.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { ageMs } from '../loop/waits.ts'
import { tasksInSlotOf } from '../placement/slot-room.ts'
import type { StoreView } from '../store/types.ts'
import { isRunning } from '../tasks/slots.ts'

/** A node reports its volumes within this time after it has connected. */
const REPORTS_VOLUMES_MS = 3_000
/** A machine connects within this time after it has joined. */
const CONNECTS_MS = 60_000

/**
 * The tasks that need not wait for returning nodes.
 * @param waiting the waiting tasks of one service
 */
export function readyToPlace(view: StoreView, waiting: readonly Task[], context: ReconcileContext): readonly Task[] {
  const tasks = withoutUnreportedData(view, waiting, context.nowMs)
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

/**
 * A machine that joins again brings its volumes along, and no record shows them before its first report. A slot that looks for a new volume
 * meanwhile could write to another replica's data there. It waits, because on one of the other nodes it might have to share a volume.
 */
function withoutUnreportedData(view: StoreView, tasks: readonly Task[], nowMs: number): readonly Task[] {
  const lacksClaim = ({ serviceName, slot }: Task, name: string): boolean =>
    !view.volumesOfSlot(serviceName, slot).some(({ spec }) => spec.Name === name)
  if (!tasks.some((task) => dataMounts(task).some(({ name }) => lacksClaim(task, name)))) return tasks
  const isNew = ({ meta, readySince = '' }: Node): boolean =>
    ageMs(parseTime(meta.createdAt), nowMs) < CONNECTS_MS && ageMs(parseTime(readySince), nowMs) < REPORTS_VOLUMES_MS
  const joined = view.list('node').filter(isNew)
  if (joined.length === 0) return tasks
  const mayBeBrought = (task: Task, name: string): boolean =>
    lacksClaim(task, name) &&
    view.volumesNamed(name).some(({ meta }) => joined.some((node) => meta.createdAt < node.meta.createdAt))
  return tasks.filter(
    (task) => task.nodeId !== '' || !dataMounts(task).some(({ name, writes }) => writes && mayBeBrought(task, name)),
  )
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
