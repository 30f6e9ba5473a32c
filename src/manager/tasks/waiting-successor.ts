// Says whether a stopping task keeps its successor from starting. Its worker cannot tell, because the successor may be on another node.

import type { Task } from '../../api/objects.ts'
import { hasRunBeside } from '../../api/tasks/write-beside.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded, isLive, mayRun } from './slots.ts'

export function hasWaitingSuccessor(view: StoreView, task: Task): boolean {
  return isStopping(task) && slotTasks(view, task).some((other) => waitsFor(other, task))
}

/** The stopping tasks of the task's slot, for whose end it waits. */
export function awaitedPredecessors(view: StoreView, task: Task): readonly Task[] {
  if (task.desiredState !== 'ready') return []
  return slotTasks(view, task).filter((other) => isStopping(other) && waitsFor(task, other))
}

function isStopping(task: Task): boolean {
  return !isLive(task) && mayRun(task)
}

function waitsFor(successor: Task, stopping: Task): boolean {
  return successor.desiredState === 'ready' && !hasEnded(successor) && !hasRunBeside(successor, stopping)
}

function slotTasks(view: StoreView, { serviceId, slot, nodeId }: Task): readonly Task[] {
  if (slot > 0) return view.tasksOfSlot(serviceId, slot)
  return view.tasksOfNode(nodeId).filter((other) => other.serviceId === serviceId)
}
