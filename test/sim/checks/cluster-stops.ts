// A service that `compose stop` has stopped gets no task, whatever becomes of its nodes and of the leader.

import { parseTime } from '../../../src/lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { isLive } from '../../../src/manager/tasks/slots.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** A pass that has read the service before its stop may still create a task, which the next pass ends. */
export function checkStopped({ old, new: next }: StoreEvent, view: StoreView): void {
  if (next?.kind !== 'task' || !isLive(next) || (old?.kind === 'task' && isLive(old))) return
  const { stopped } = view.get('service', next.serviceId) ?? {}
  if (stopped && parseTime(next.meta.updatedAt) > parseTime(stopped.since))
    throw new ClusterViolation('a stopped service stays stopped', `${next.serviceName} has got task ${next.id}`)
}
