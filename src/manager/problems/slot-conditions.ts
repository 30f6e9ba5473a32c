// Derives the conditions of a service's slots from the store, and describes their failures.

import { predecessorError } from '../../api/convergence/message-facts.ts'
import { type SlotCondition, slotCondition } from '../../api/convergence/slot-condition.ts'
import { serves } from '../../api/convergence/slot-task.ts'
import type { Service, Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { StoreView } from '../store/types.ts'
import { isGlobal } from '../tasks/service-settings.ts'
import { isDown } from '../tasks/slots.ts'

export type EvaluatedSlot = SlotCondition<Task> & { readonly tasks: readonly Task[] }
export type CrashLoop = Extract<EvaluatedSlot, { readonly kind: 'failing' }>

/** The condition of each slot of the service. Slots that are being removed, and the earlier runs of a job, are left out. */
export function slotConditions(view: StoreView, service: Service, nowMs: number): readonly EvaluatedSlot[] {
  const observation = { nowMs, isNodeDown: (id: string) => isDown(view.get('node', id)) }
  return slotTasks(view, service).map((tasks) => Object.assign(slotCondition(tasks, observation), { tasks }))
}

/** How many slots have a task that serves. Unlike `slotConditions`, it needs neither the time nor the task history. */
export function servingCount(view: StoreView, service: Service): number {
  const isReached = (task: Task): boolean => serves(task) && !isDown(view.get('node', task.nodeId))
  return slotTasks(view, service).filter((tasks) => tasks.some(isReached)).length
}

/** How many slots have a last task that has exited with 0, and get no other. */
export function completedCount(view: StoreView, service: Service): number {
  if (!view.tasksOfService(service.id).some(({ status }) => status.state === 'complete')) return 0
  // The time matters only for the other conditions.
  return slotConditions(view, service, 0).filter(({ kind, serving }) => kind === 'complete' && !serving).length
}

export function isLoop(slot: EvaluatedSlot): slot is CrashLoop {
  return slot.kind === 'failing'
}

function slotTasks(view: StoreView, { id, spec, jobStatus }: Service): readonly (readonly Task[])[] {
  const byNode = isGlobal(spec)
  const isCurrent = ({ desiredState, jobIteration = 0 }: Task): boolean =>
    desiredState !== 'remove' && (!jobStatus || jobIteration === jobStatus.iteration)
  return [...groupBy(view.tasksOfService(id).filter(isCurrent), (task) => (byNode ? task.nodeId : task.slot)).values()]
}

export function failureText({ status }: Task): string {
  if (status.state === 'complete') return 'its program exits with 0'
  return withCause(status.error, status.cause, 'without-output') || status.state
}

export function loopText({ series, task }: CrashLoop): string {
  return series.last ? failureText(series.last) : predecessorError(task.origin)
}
