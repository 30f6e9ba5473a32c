// A pod is a service, its owner, with the services of its stack that run in the network namespace of its tasks, its joiners. A joiner's task
// is bound to one task of the owner for life: its worker ends it with that task, and its successor joins the owner's next task.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import type { Service, Task } from '../../api/objects.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import type { Labels } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { isClosed } from '../../api/tasks/listening.ts'
import type { StoreView } from '../store/types.ts'
import { getsTraffic } from './serving.ts'
import { isLive, newest } from './slots.ts'

/** The service that the labels name as the owner; undefined if they name none, or if their stack has no such service. */
export function ownerOf(view: StoreView, labels: Labels | undefined): Service | undefined {
  const name = networkOwnerName(labels)
  const owner = name === undefined ? undefined : view.byName('service', name)
  const stack = labels?.[STACK_LABEL]
  return stack && owner?.spec.Labels?.[STACK_LABEL] === stack && owner.spec.Name === name ? owner : undefined
}

export function joinersOf(view: StoreView, { spec }: Service): readonly Service[] {
  const stack = spec.Labels?.[STACK_LABEL]
  return stack ? view.servicesOfStack(stack).filter((one) => networkOwnerName(one.spec.Labels) === spec.Name) : []
}

/** The services of the service's pod, the owner first; only the service itself if it is in no pod. */
export function podOf(view: StoreView, service: Service): readonly Service[] {
  const owner = ownerOf(view, service.spec.Labels) ?? service
  return [owner, ...joinersOf(view, owner)]
}

/**
 * Whether a task of the owner can be joined. It need not be ready, because its health check or the wait for its listeners may need the
 * joiners.
 */
export function isJoinable(task: Task): boolean {
  const { state, error } = task.status
  return isLive(task) && (state === 'starting' || state === 'running') && error === ''
}

/**
 * The owner's tasks that a joiner's task belongs to: those of the slot with the same number, or else of the lowest slot. A task of a global
 * service belongs to whichever is on its node.
 */
export function ownerTasksOf(view: StoreView, task: Task): readonly Task[] {
  const owner = ownerOf(view, task.serviceLabels)
  const live = owner ? view.tasksOfService(owner.id).filter(isLive) : []
  if (task.slot === 0) return live
  const own = task.standsFor?.slot ?? task.slot
  const slot = live.some((one) => one.slot === own) ? own : Math.min(...live.map((one) => one.slot))
  return live.filter((one) => one.slot === slot)
}

/** The task that a joiner's task would join on this node; undefined if there is none. */
export function taskToJoin(view: StoreView, task: Task, nodeId: string): Task | undefined {
  // Roles judge a task by its own spec, so it gets the host's network only if that spec asks for it.
  const isAllowed = (one: Task): boolean => !usesHostNetwork(one) || usesHostNetwork(task)
  return newest(ownerTasksOf(view, task).filter((one) => one.nodeId === nodeId && isJoinable(one) && isAllowed(one)))
}

/** Whether a joiner of the task is starting or down. It may be the one that answers on the pod's ports. */
export function lacksJoiner(view: Pick<StoreView, 'tasksOfNode'>, { id, nodeId, serviceLabels }: Task): boolean {
  const isDue = (one: Task): boolean =>
    isLive(one) &&
    !isBeforeTurn(one) &&
    one.jobIteration === undefined &&
    !one.oneOff &&
    one.status.state !== 'complete'
  return (
    serviceLabels[STACK_LABEL] !== undefined &&
    view
      .tasksOfNode(nodeId)
      .some((one) => one.joinedTaskId === id && isDue(one) && (!getsTraffic(one) || isClosed(one)))
  )
}

export function usesHostNetwork({ spec }: Task): boolean {
  return spec.Networks?.some(({ Target }) => Target === 'host') === true
}

/** Whether the task's worker has ended it together with the task that it had joined. That is no failure of the task. */
export function hasLostNetwork(task: Task): boolean {
  return task.joinedTaskId !== undefined && isLive(task) && task.status.state === 'shutdown'
}
