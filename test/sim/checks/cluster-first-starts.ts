// A first start is cut short only where a rollback follows and no data is at stake, and a release waits for a late listener only where it
// delays no rollback.

import type { Release, Task } from '../../../src/api/objects.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { UNHEALTHY } from '../../../src/worker/tasks/next-step.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { EXTERNAL_LABEL } from './cluster-external.ts'

const DEFAULT_MS = 600_000
/** for clocks that differ, and reports on their way */
const SLACK_MS = 10_000

export function checkFirstStart({ old, new: next }: StoreEvent, view: StoreView): void {
  if (next?.kind === 'release') checkPatience(next, view)
  if (old?.kind !== 'task' || next?.kind !== 'task' || next.serviceLabels['io.swarmctl.first-start'] !== '10m') return
  if (old.status.state !== 'starting' || next.status.state !== 'failed' || !next.status.error.endsWith(UNHEALTHY))
    return
  const lifeMs = Date.parse(next.status.timestamp) - Date.parse(next.meta.createdAt)
  const objection = lifeMs + SLACK_MS < (next.givenFirstStartMs ?? DEFAULT_MS) && objectionTo(next, view)
  if (objection)
    throw new ClusterViolation(
      'a first start is cut short only without data',
      `${next.id} after ${lifeMs} ms: ${objection}`,
    )
}

function objectionTo({ spec, serviceId, serviceLabels, origin }: Task, view: StoreView): string | undefined {
  if (spec.ContainerSpec?.Mounts?.some(({ ReadOnly }) => !ReadOnly)) return 'it writes to a mount'
  const store = (spec.Networks ?? [])
    .flatMap(({ Target = '' }) => view.servicesUsingNetwork(Target))
    .find(({ spec: { Labels = {} } }) => EXTERNAL_LABEL in Labels || 'io.swarmctl.database' in Labels)
  if (store) return `it reaches ${store.spec.Name}`
  if (!origin?.predecessorId) return 'it has no predecessor'
  const releases = view.releasesOf(serviceLabels['com.docker.stack.namespace'] ?? '')
  const action = view.get('service', serviceId)?.spec.UpdateConfig?.FailureAction
  return action === 'rollback' || releases.some((one) => one.rollsBackOnFailure) ? undefined : 'nothing rolls it back'
}

function checkPatience({ stack, number, state, steps, rollsBackOnFailure }: Release, view: StoreView): void {
  const waiting = steps.find(({ awaitedListener }) => awaitedListener)
  const hasWayBack = view.releasesOf(stack).some((one) => one.state === 'live' && one.number < number)
  if (waiting && state === 'running' && rollsBackOnFailure && hasWayBack)
    throw new ClusterViolation('no rollback waits for a late listener', `${waiting.service} in release ${number}`)
}
