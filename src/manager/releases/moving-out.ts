// Keeps the step of a service that moves out of the cluster open until its names lead to the outside. A service with 0 replicas has
// converged at once, although its tasks still run.

import { LAST_TASK_MS, lastTaskText } from '../../api/external/last-task-text.ts'
import type { Release, Service } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { hasEndpoints } from '../tasks/serving.ts'
import { isDown } from '../tasks/slots.ts'
import { stopTimeMs } from '../tasks/stop-time.ts'
import { nodeName, nodeReference } from '../volumes/records/volume-texts.ts'

/** What the service waits for before it stands for its host; undefined if it does already, or has no such host. */
export function movingOut(view: StoreView, service: Service): string | undefined {
  const host = externalHost(service.spec)
  if (host === undefined) return undefined
  const tasks = view.tasksOfService(service.id).filter(hasEndpoints)
  return lastTaskText(
    host,
    tasks.map(({ serviceName, slot, nodeId }) => {
      const node = view.get('node', nodeId)
      const downNode =
        node && isDown(node)
          ? { reference: nodeReference(view, nodeId), isManager: node.spec.Role === 'manager' }
          : undefined
      return { name: `${serviceName}.${slot}`, node: nodeName(view, nodeId), downNode }
    }),
  )
}

/** Whether the tasks should have ended long ago. A release with a time limit of its own waits until that. */
export function isMoveOverdue(view: StoreView, release: Release, service: Service, nowMs: number): boolean {
  const sinceMs = Math.max(parseTime(service.meta.updatedAt), parseTime(release.meta.createdAt))
  const stopMs = view.tasksOfService(service.id).reduce((most, task) => Math.max(most, stopTimeMs(task)), 0)
  return release.timeoutMs === 0 && endOfWait(sinceMs, stopMs + LAST_TASK_MS, nowMs) <= nowMs
}
