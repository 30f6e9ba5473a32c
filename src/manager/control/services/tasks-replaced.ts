// Tells which tasks a new spec would replace.

import type { Service, Task } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { routeReader } from '../../http/service-routes.ts'
import { findOptional } from '../../store/lookup.ts'
import type { StoreView } from '../../store/types.ts'
import { DirtyTasks } from '../../tasks/task-dirty.ts'

/** The running tasks that get a successor if the service gets this spec. Those that a smaller scale removes get none. */
export function tasksReplaced(view: StoreView, service: Service, spec: ServiceSpec): readonly Task[] {
  const isOutdated = outdatedWith(view, service, spec)
  return view
    .tasksOfService(service.id)
    .filter((task) => task.desiredState === 'running' && isOutdated(task))
    .slice(0, spec.Mode?.Replicated?.Replicas)
}

/** @returns a function that says whether a task of the service would be outdated with this spec */
export function outdatedWith(view: StoreView, service: Service, spec: ServiceSpec): (task: Task) => boolean {
  const Networks = spec.TaskTemplate?.Networks?.map((each) => ({
    ...each,
    Target: findOptional(view, 'network', each.Target ?? '')?.id ?? each.Target ?? '',
  }))
  const TaskTemplate = { ...spec.TaskTemplate, ...(Networks ? { Networks } : {}) }
  const role = routeReader(view)(spec).routes.length > 0 && { httpRole: 'backend' as const }
  const dirty = new DirtyTasks({
    ...service,
    ...role,
    spec: { ...spec, TaskTemplate },
    specVersion: service.specVersion + 1,
  })
  return (task) => dirty.has(task, view.get('node', task.nodeId))
}
