// While an update is paused or waits for a port, a slot that it has not reached keeps its version: the successor of an outdated task is a
// copy of that task. Otherwise each crash, reboot or drain would spread the version that has just failed. A slot that loses its node
// before any new task serves keeps its version too, and waits for its turn like the others.

import { hasSocketRole } from '../../api/mounts/socket-checks.ts'
import type { Service, Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { hasItsObjects } from '../tasks/lost-objects.ts'
import { isMigration } from '../tasks/migrations.ts'
import { mayUseLogin } from '../tasks/next-login.ts'
import { isJob } from '../tasks/service-settings.ts'

/** The service with all that belongs to the task's version. Never store the result. */
export function asOfTask(service: Service, task: Task): Service {
  const { httpRole: _role, plainVolumes: _volumes, ...rest } = service
  const { spec: TaskTemplate, serviceLabels: Labels, specVersion, httpRole, plainVolumes } = task
  return {
    ...rest,
    spec: { ...service.spec, TaskTemplate, Labels, EndpointSpec: task.endpoint?.spec ?? {} },
    specVersion,
    // Virtual addresses belong to the service, which may have released those of the task's time.
    endpoint: task.endpoint && { ...task.endpoint, virtualIps: service.endpoint?.virtualIps ?? [] },
    ...(httpRole && { httpRole }),
    ...(plainVolumes && { plainVolumes }),
  }
}

/** Whether another task of this task's version can start, and may. */
export function isRepeatable(view: StoreView, service: Service, task: Task): boolean {
  // An old migration must never run again.
  if (isJob(service.spec) || isMigration(view, service) || isMigration(view, service, task)) return false
  // No new container gets a Docker socket with admin rights after the service has limited it to a role.
  if (hasSocketRole(service.spec.Labels) && !hasSocketRole(task.serviceLabels)) return false
  return hasItsPorts(task) && hasItsObjects(view, task.spec) && mayUseLogin(service, { TaskTemplate: task.spec })
}

/**
 * The task that a vacant slot had last; undefined if the slot was removed. That is the task that was told to stop last, and not the newest
 * one, which may be a failed attempt of the update.
 */
export function lastTaskOf(tasks: readonly Task[] = []): Task | undefined {
  const [last] = tasks.toSorted((a, b) => b.meta.version - a.meta.version || a.specVersion - b.specVersion)
  return last?.desiredState === 'remove' ? undefined : last
}

/** False for a task that the allocator has never reached. */
function hasItsPorts({ endpoint }: Task): boolean {
  return !endpoint?.spec.Ports?.length || endpoint.ports.length > 0
}
