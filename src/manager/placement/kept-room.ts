// A slot keeps its room (its resources) on a node from the end of its task until its successor has a node. Otherwise another waiting task
// could take the room in between. This is derived from the stored tasks alone, so a new leader keeps the same room.

import { isDeepStrictEqual } from 'node:util'
import { occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsTask } from '../tasks/constraint.ts'
import { hasEnded, isLive, newest } from '../tasks/slots.ts'
import { wasAssigned } from './disk-pressure-filter.ts'
import { hostPortsOf } from './node-info.ts'
import { tasksInSlotOf } from './slot-room.ts'

/**
 * Whether the task needs something scarce, such as reserved memory or a host port, that its slot should keep after the task ends. Always
 * false for a job's task.
 */
export function mayKeepRoom(task: Task): boolean {
  if (task.jobIteration !== undefined) return false
  const { NanoCPUs, MemoryBytes, GenericResources } = task.spec.Resources?.Reservations ?? {}
  const isLimited = NanoCPUs || MemoryBytes || GenericResources?.length || task.spec.Placement?.MaxReplicas
  return Boolean(isLimited) || askedPorts(task).length > 0
}

/** Whether the task has ended and its slot still holds its resources. */
export function keepsRoom(view: StoreView, task: Task): boolean {
  if (!hasEnded(task) || task.desiredState === 'remove' || !mayKeepRoom(task) || !wasAssigned(task)) return false
  const slot = tasksInSlotOf(view, task)
  const coming = slot.filter((other) => isLive(other) && !hasEnded(other))
  if (coming.some(occupiesNode)) return false
  // If the ended task was not told to stop, the orchestrator has not decided about its restart yet, or waits for the restart delay.
  if (isLive(task)) return true
  const successor = newest(coming)
  if (!successor || !mayKeepRoom(successor)) return false
  const isLast = !slot.some((other) => wasAssigned(other) && other.statusVersion > task.statusVersion)
  if (!isLast && successor.origin?.predecessorId !== task.id) return false
  const node = view.get('node', task.nodeId)
  if (!node || !nodeSuitsTask(node, successor)) return false
  // A successor that needs more than its predecessor keeps the room only until its first placement fails. Otherwise two successors that
  // each need the other's room would wait forever.
  return successor.status.error === '' || !asksForMore(successor, task)
}

/**
 * Of the tasks that follow their volumes to a node, those that come first there, because they can run nowhere else. While a replica still
 * runs, its move gives way instead.
 */
export function stoppedForMoves(view: StoreView, arriving: readonly Task[]): readonly Task[] {
  const runs = (task: Task): boolean => isLive(task) && occupiesNode(task)
  return arriving.filter((task) => mayKeepRoom(task) && !tasksInSlotOf(view, task).some(runs))
}

function asksForMore(successor: Task, task: Task): boolean {
  const [next = {}, last = {}] = [successor.spec.Resources?.Reservations, task.spec.Resources?.Reservations]
  return (
    (next.NanoCPUs ?? 0) > (last.NanoCPUs ?? 0) ||
    (next.MemoryBytes ?? 0) > (last.MemoryBytes ?? 0) ||
    !isDeepStrictEqual(next.GenericResources ?? [], last.GenericResources ?? []) ||
    askedPorts(successor).some((port) => !askedPorts(task).includes(port))
  )
}

/** The task's host-mode ports. Until the allocator has processed the task, they are read from its endpoint's spec. */
function askedPorts({ endpoint }: Task): readonly string[] {
  if (!endpoint || endpoint.ports.length > 0) return hostPortsOf({ endpoint })
  return hostPortsOf({ endpoint: { ...endpoint, ports: endpoint.spec.Ports ?? [] } })
}
