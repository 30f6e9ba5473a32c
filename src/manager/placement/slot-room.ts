// The resources that one slot uses on a node. A successor that starts only after its predecessor has ended reuses its resources, so the two
// tasks together reserve only as much as the larger of them.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates, isToRun } from '../../api/spec.ts'
import { hasRunBeside } from '../../api/tasks/write-beside.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded, isLive, newest } from '../tasks/slots.ts'
import { startsFirst } from '../tasks/update-run.ts'
import { type GenericResources, largestOf } from './generic-resources.ts'

export interface SlotRoom {
  readonly nanoCpus: number
  readonly memoryBytes: number
  readonly generic: GenericResources
  /** number of tasks that count against the service's maximum of replicas per node */
  readonly replicas: number
}

const NO_ROOM: SlotRoom = { nanoCpus: 0, memoryBytes: 0, generic: [], replicas: 0 }

/**
 * The resources that a slot uses on a node. An ended task counts only while it is the slot's newest task on that node (see kept-room.ts).
 * @param given the tasks of one slot on one node
 */
export function slotRoom(given: readonly Task[]): SlotRoom {
  const [first] = given
  if (!first) return NO_ROOM
  if (given.length === 1) {
    const { NanoCPUs: nanoCpus = 0, MemoryBytes: memoryBytes = 0 } = first.spec.Resources?.Reservations ?? {}
    return { nanoCpus, memoryBytes, generic: first.genericResources, replicas: placesOf(first) }
  }
  const tasks = given.filter((task) => !hasEnded(task) || task === newest(given))
  const turns = [
    tasks.filter((task) => !awaitsSharedResources(task)),
    ...tasks.filter(awaitsSharedResources).map((task) => [task, ...tasks.filter((other) => hasRunBeside(task, other))]),
  ]
  const most = (need: (task: Task) => number | undefined): number =>
    Math.max(...turns.map((turn) => turn.reduce((sum, task) => sum + (need(task) ?? 0), 0)))
  return {
    nanoCpus: most(({ spec }) => spec.Resources?.Reservations?.NanoCPUs),
    memoryBytes: most(({ spec }) => spec.Resources?.Reservations?.MemoryBytes),
    generic: largestOf(turns.map((turn) => turn.flatMap(({ genericResources }) => genericResources))),
    replicas: most(placesOf),
  }
}

function placesOf(task: Task): number {
  return Number(isLive(task) || hasEnded(task))
}

/** Whether the task will take over its predecessor's resources and has not been told to start, so that it uses none of its own yet. */
export function awaitsSharedResources({ sharesRoom, desiredState, status }: Task): boolean {
  if (!sharesRoom || compareTaskStates(status.state, 'ready') > 0) return false
  return desiredState === 'ready' || !isToRun(desiredState)
}

/**
 * Whether the task will start only after the other tasks of its slot have ended. The desired state `ready` does not prove that: in a
 * start-first service, a task may only be waiting for its restart delay, and then runs beside the old task.
 */
export function startsAfterOthers(view: StoreView, task: Task): boolean {
  if (task.desiredState !== 'ready') return false
  if (task.followsPredecessor) return true
  const service = view.get('service', task.serviceId)
  const stays = (other: Task): boolean => other.id !== task.id && isLive(other) && occupiesNode(other)
  return !service || !tasksInSlotOf(view, task).some(stays) || !startsFirst(view, service)
}

/** The stored tasks of the task's slot. In a global service, each node is a slot. */
export function tasksInSlotOf(view: StoreView, task: Task): readonly Task[] {
  if (task.slot > 0) return view.tasksOfSlot(task.serviceId, task.slot)
  return task.nodeId ? view.tasksOfNode(task.nodeId).filter((other) => slotKey(other) === slotKey(task)) : []
}

/** A key for the task's slot that is unique among the slots on one node. A plain container counts as a slot of its own. */
export function slotKey({ id, serviceId, slot }: Task): string {
  return serviceId ? `${serviceId}/${slot}` : id
}
