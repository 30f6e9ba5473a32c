// Which tasks other nodes may reach. Decisions about a version ask `serves` in api/convergence/slot-task.ts instead.

import { serves } from '../../api/convergence/slot-task.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates, isTerminal, isToRun } from '../../api/spec.ts'
import { hasEarlyTraffic } from '../../api/tasks/early-health.ts'
import { isRunning } from './slots.ts'

/**
 * Whether other nodes may have connections to the task: from its assignment to a node until the worker reports that the
 * task has ended.
 */
export function hasEndpoints(task: Task): boolean {
  return task.nodeId !== '' && compareTaskStates(task.status.state, 'assigned') >= 0 && !isTerminal(task.status.state)
}

/** Whether the task gets new connections. The caller must check that its node is not down. */
export function getsTraffic(task: Task): boolean {
  return serves(task) || (hasEarlyTraffic(task) && !isToStop(task))
}

/** Whether clients would miss the task. Ask this about a task that may have to go, and `isRunning` about one that must prove itself. */
export function hasClients(task: Task): boolean {
  return isRunning(task) || getsTraffic(task)
}

/** Whether the task still runs but was told to stop. It then gets no new connections. */
export function isDraining(task: Task): boolean {
  const { state, isUnconfirmed = false } = task.status
  return (state === 'running' || (state === 'starting' && isUnconfirmed)) && isToStop(task) && !isUnknown(task)
}

export function isToStop(task: Task): boolean {
  return !isToRun(task.desiredState)
}
