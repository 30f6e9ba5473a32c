// How much a command's own timeout grows while a task of `up` may be ready, but waits for its health check.

import type { ServiceJson, TaskJson } from '../../api/responses/docker-json.ts'
import { firstStartMs } from '../../api/services/service-labels.ts'
import { CHECK_WAIT_MAX_MS } from '../../api/tasks/early-health.ts'

/** If a service sets no interval, its image may set any. */
export function longestCheckWaitMs(services: readonly ServiceJson[], tasks: readonly TaskJson[]): number {
  const starting = new Set(tasks.filter(({ Status }) => Status.State === 'starting').map(({ ServiceID }) => ServiceID))
  const intervalsMs = services
    .filter(({ ID, Spec }) => starting.has(ID) && firstStartMs(Spec.Labels) > 0)
    .map(({ Spec }) => (Spec.TaskTemplate?.ContainerSpec?.Healthcheck?.Interval || Infinity) / 1e6)
  return Math.min(CHECK_WAIT_MAX_MS, Math.max(0, ...intervalsMs))
}
