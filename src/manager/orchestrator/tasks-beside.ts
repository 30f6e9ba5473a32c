// Finds the tasks beside which a slot has already run, so that its next task need not wait for them. Say an old task finishes a job of an
// hour, and its start-first successor crashes. Each new task stores the answer, because the task history may lose the one that crashed.

import { writesToMount } from '../../api/object-facts.ts'
import type { Service, Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { hasRunBeside } from '../../api/tasks/write-beside.ts'
import { tasksInSlotOf } from '../placement/slot-room.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import { mayRun } from '../tasks/slots.ts'
import { allowsTwoWriters } from '../tasks/update-run.ts'

/**
 * The new task with its `besideTaskIds`. They never include its predecessor, so a stop-first update still waits for that.
 * @param service with the spec that the task has
 */
export function withTasksBeside(view: StoreView, service: Service, task: Task): Task {
  const predecessor = view.get('task', task.origin?.predecessorId ?? '')
  if (!predecessor || isJob(service.spec)) return task
  const besideTaskIds = [...new Set([...tasksInSlotOf(view, predecessor), ...removedReplicas(view, predecessor)])]
    .filter((other) => other.id !== predecessor.id && mayRun(other))
    .filter((other) => hasRunBeside(predecessor, other) || haveOverlapped(service, predecessor, other))
    .map(({ id }) => id)
  return besideTaskIds.length > 0 && allowsTwoWriters(view, service) ? { ...task, besideTaskIds } : task
}

/** A replica that a scale down has removed holds back the others only on its node, and only if they share a volume. */
function removedReplicas(view: StoreView, task: Task): readonly Task[] {
  const neighbours = writesToMount(task) && task.nodeId ? view.tasksOfNode(task.nodeId) : []
  return neighbours.filter(({ serviceId, desiredState }) => serviceId === task.serviceId && desiredState === 'remove')
}

function haveOverlapped(service: Service, predecessor: Task, other: Task): boolean {
  if (!hasStarted(predecessor) || compareTaskStates(other.status.state, 'starting') < 0) return false
  // With stop-first, only a cut leaves a slot with tasks on two nodes. Each had its own node's data, so they have not written together.
  return !writesToMount(other) || other.nodeId === predecessor.nodeId || asksForOverlap(service)
}

/** The state `starting` proves nothing, because the worker may hold the task back. */
function hasStarted({ desiredState, status: { state } }: Task): boolean {
  return desiredState !== 'ready' && (state === 'running' || state === 'complete' || state === 'failed')
}

function asksForOverlap({ spec, previousSpec }: Service): boolean {
  const configs = [spec.UpdateConfig, spec.RollbackConfig, previousSpec?.UpdateConfig]
  return configs.some((config) => config?.Order === 'start-first')
}
