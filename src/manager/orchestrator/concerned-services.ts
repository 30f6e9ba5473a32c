// Says which services need a pass after a change of a task, a node, a release or a volume. A needless pass only costs time, so all changes count but
// the few kinds that come in masses.

import { isDeepStrictEqual } from 'node:util'
import type { Node, Task } from '../../api/objects.ts'
import type { TaskState } from '../../api/spec.ts'
import { objectsOf, type StoreEvent, type StoreView } from '../store/types.ts'
import { ownerOf } from '../tasks/pods.ts'
import { hasEnded, hasNoNode, isDown, isInvalidNode, isLive, isStarting, mayRun } from '../tasks/slots.ts'
import { isInFirstStart } from './first-start.ts'
import { partnersOf } from './reasons.ts'

const PREPARATION: ReadonlySet<TaskState> = new Set(['assigned', 'accepted', 'preparing', 'starting'])

/** @param globals the ids of the global services */
export function* concernedServices(event: StoreEvent, view: StoreView, globals: Iterable<string>): Iterable<string> {
  if (event.objectKind === 'task') yield* ofTask(event, view)
  if (event.objectKind === 'node') yield* ofNode(event, view, globals)
  if (event.objectKind === 'release') yield* ofRelease(event, view)
  const { old: volume } = objectsOf(event, 'volume')
  if (volume && isInvalidNode(view.get('node', volume.nodeId))) yield* volume.slots.map(({ serviceId }) => serviceId)
}

function* ofTask(event: StoreEvent, view: StoreView): Iterable<string> {
  const { old, next } = objectsOf(event, 'task')
  const task = (next ?? old)!
  if (next ? !startsNormally(view, old ?? next, next) : isLive(task)) yield task.serviceId
  for (const name of task.serverStep?.stops ?? []) yield* [view.byName('service', name)?.id ?? []].flat()
  // The owner of a pod may have to follow a joiner to another node, or may have waited for its volumes.
  const owner = ownerOf(view, task.serviceLabels)
  if (owner) yield owner.id
  // Joiners wait for the verdict on an unknown task, and the tasks of one move of volumes stop together.
  const joiners = old?.unknownSince ? view.tasksOfNode(old.nodeId).filter((one) => one.joinedTaskId === old.id) : []
  for (const { serviceId } of [...joiners, ...partnersOf(view, task)]) yield serviceId
}

/** Whether the change is a step of a start that nothing waits for. */
function startsNormally(view: StoreView, old: Task, next: Task): boolean {
  if (!isStarting(old) || hasEnded(next) || next.leaving || next.serverStep) return false
  if (old.status.isUnconfirmed !== next.status.isUnconfirmed) return false
  if (next.nodeId !== '' && isInvalidNode(view.get('node', next.nodeId))) return false
  const { updateStatus, keptSpecVersion } = view.get('service', next.serviceId) ?? {}
  const isFirst = !next.origin?.predecessorId && !updateStatus && keptSpecVersion === undefined
  return isFirst || (PREPARATION.has(next.status.state) && !hasNoNode(old) && !next.status.listeningPorts)
}

/** A release may set the terms of its services' first starts (first-start.ts). */
function* ofRelease(event: StoreEvent, view: StoreView): Iterable<string> {
  const { old, next } = objectsOf(event, 'release')
  if (![old, next].some((one) => one?.rollsBackOnFailure || one?.firstStartMs !== undefined)) return
  for (const { service, state } of next?.steps ?? []) {
    const id = state === 'applied' ? view.byName('service', service)?.id : undefined
    if (id && view.tasksOfService(id).some(isInFirstStart)) yield id
  }
}

function* ofNode(event: StoreEvent, view: StoreView, globals: Iterable<string>): Iterable<string> {
  const { old, next } = objectsOf(event, 'node')
  // After an election, all nodes change between ready and unknown. That matters only to jobs.
  const hasChanged = !isDeepStrictEqual(traitsOf(old), traitsOf(next))
  for (const id of globals) if (hasChanged || view.get('service', id)?.jobStatus) yield id
  if (hasChanged) for (const task of view.tasksOfNode(event.id)) if (isLive(task) || mayRun(task)) yield task.serviceId
}

/** What decides whether the node keeps its tasks, and whether it runs those of global services. */
function traitsOf(node: Node | undefined): readonly unknown[] {
  return [
    isDown(node),
    node?.role,
    node?.status.address,
    node?.spec,
    node?.description,
    node?.stoppingTaskIds,
    node?.pinMarks,
  ]
}
