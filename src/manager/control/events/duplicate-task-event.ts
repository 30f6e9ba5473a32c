// The events about a task on a silent node and its successor, if both have run. They have the type `service`, like those of jobs.

import { isUnknown } from '../../../api/object-facts.ts'
import type { Task } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { isOfGlobalService } from '../../tasks/service-settings.ts'
import { isLive, isOlder, newest } from '../../tasks/slots.ts'
import type { ClusterEvent } from './events.ts'

export function duplicateTaskEvent(view: StoreView, old: Task, next: Task, nowMs: number): ClusterEvent | undefined {
  const isDecided = isUnknown(old) && next.unknownSince === undefined
  const hasBegun = !hasRun(old) && hasRun(next)
  const isJob = next.jobIteration !== undefined
  if (!(isJob ? hasBegun : isDecided && hasRun(next)) || isOfGlobalService(view, next)) return undefined
  const others = view
    .tasksOfSlot(next.serviceId, next.slot)
    .filter((one) => one.nodeId !== next.nodeId && one.jobIteration === next.jobIteration && hasRun(one))
  const event = (action: ClusterEvent['action'], attributes: ClusterEvent['attributes']): ClusterEvent => ({
    type: 'service',
    action,
    id: next.serviceId,
    attributes: { name: next.serviceName, ...attributes },
    wallMs: nowMs,
  })
  const successor = newest(others.filter((one) => isOlder(next, one)))
  if (isJob) {
    const [first, second] = next.unknownSince ? [next, successor] : [others.find(isUnknown), next]
    return first && second && event('run_twice', { ...named('first', first), ...named('second', second) })
  }
  if (!successor) return undefined
  const [dropped, kept] = isLive(next) ? [successor, next] : [next, successor]
  return event('task_drop', { ...named('dropped', dropped), ...named('kept', kept) })
}

function hasRun({ status: { state } }: Task): boolean {
  return state === 'running' || state === 'complete'
}

function named(role: string, { id, nodeId }: Task): ClusterEvent['attributes'] {
  return { [`${role}.node`]: nodeId, [`${role}.task`]: id }
}
