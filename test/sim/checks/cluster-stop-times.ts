// A task that an update replaces gets the time to stop that the update's command has given, and no task gets a time that nobody has given.

import { serves } from '../../../src/api/convergence/slot-task.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { isLive } from '../../../src/manager/tasks/slots.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** Judges only tasks that serve, because the store refuses their stop if the service has changed since the pass read it. */
export function checkStopTime({ old, new: next }: StoreEvent, view: StoreView): void {
  if (old?.kind !== 'task' || next?.kind !== 'task' || !isLive(old) || isLive(next) || next.unknownSince) return
  const service = view.get('service', next.serviceId)
  if (!service || service.stopped || !serves(old) || old.leaving || old.joinedTaskId) return
  const { stopGraceMs, spec, updateStatus } = service
  const isReplaced =
    updateStatus?.State === 'updating' && old.spec.ContainerSpec?.Image !== spec.TaskTemplate?.ContainerSpec?.Image
  if (next.stopGraceMs === stopGraceMs || (next.stopGraceMs === undefined && !isReplaced)) return
  throw new ClusterViolation(
    'a replaced task gets the time of its command',
    `${next.id} has got ${next.stopGraceMs}, and ${spec.Name} ${stopGraceMs}`,
  )
}
