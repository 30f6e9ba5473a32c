// Whether a task runs its service's current spec.

import { withoutNotedVolumes } from '../../api/mounts/database-volumes.ts'
import type { Task } from '../../api/objects.ts'
import { sameProjectNode } from '../../api/projects/node-pin.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import type { StoreView } from '../store/types.ts'
import { isLive } from '../tasks/slots.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'

/** Whether the task has the service's current spec or an equivalent one, or differs only in the placement and may stay on its node. */
export function isUpToDate(view: StoreView, task: Task): boolean {
  const service = view.get('service', task.serviceId)
  if (service === undefined) return false
  if (service.specVersion === task.specVersion) return true
  // No update runs a completed task again unless it is dirty, so a wait for its successor would never end.
  const stays = isLive(task) || task.status.state === 'complete'
  if (stays && !new DirtyTasks(service).has(task, view.get('node', task.nodeId))) return true
  return (
    sameProjectNode(service.spec.Labels, task.serviceLabels) &&
    specsEqual(service.spec.TaskTemplate, withoutNotedVolumes(task.spec)) &&
    specsEqual(service.spec.EndpointSpec, task.endpoint?.spec)
  )
}
