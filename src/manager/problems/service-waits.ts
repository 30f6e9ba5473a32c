// What the services without a problem wait for, so that `status` explains a count of tasks that is too low.

import type { Service, Task } from '../../api/objects.ts'
import type { ServiceWaitJson } from '../../api/observe/problems.ts'
import { replacesError } from '../../api/observe/task-wait.ts'
import { lastingWait, startWait } from '../diagnosis/start-wait.ts'
import { slotName } from '../diagnosis/why-history.ts'
import { storedObject } from '../rbac/scoped-view.ts'
import { withoutValues } from '../rbac/shown-texts.ts'
import type { StoreView } from '../store/types.ts'
import { hasNoNode } from '../tasks/slots.ts'
import { oneLine, VIEWER } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'

/** The first task of the service that waits for longer than usual. One that waits for its turn only follows another, and is left out. */
export function serviceWait(view: StoreView, service: Service, nowMs: number): ServiceWaitJson | undefined {
  for (const task of view.tasksOfService(service.id)) {
    const Wait = lastingWait(view, task, nowMs)
    // Periodic work rests in its restart delay, and a crash loop is a problem.
    if (!Wait || Wait.For === 'turn' || (Wait.For === 'restart-delay' && !task.failures)) continue
    const error =
      hasNoNode(task) &&
      !replacesError(Wait) &&
      withoutValues(task.status.error, storedObject(view, service).spec, VIEWER)
    return { Service: service.spec.Name ?? '', Task: slotName(view, task), Wait, ...(error && { Err: oneLine(error) }) }
  }
  return undefined
}

/** Whether the service lacks replicas only because their old tasks finish their work. One that has listened on a port has clients. */
export function onlyFinishes(view: StoreView, { service, lacking }: ReplicaCount, nowMs: number): boolean {
  const followsWorker = (task: Task): boolean => {
    const wait = startWait(view, task, nowMs)
    return wait?.For === 'stop' && wait.IsWorker === true
  }
  const isServer = Boolean(service.spec.EndpointSpec?.Ports?.length) || service.httpRole !== undefined
  return !isServer && lacking.length > 0 && lacking.every(({ task }) => followsWorker(task))
}
