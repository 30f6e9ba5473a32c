// A task gets the host name that its replica has kept so far, and no task of `stack deploy` gets one.

import type { Task } from '../../../src/api/objects.ts'
import { SERVICE } from '../../../src/api/settings/services.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { isOlder, newest } from '../../../src/manager/tasks/slots.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

export const KEEPS_HOSTNAME = 'a replica with data keeps its host name'

/** @param task has just got its node @throws {ClusterViolation} */
export function checkHostname(task: Task, view: StoreView): void {
  const { id, serviceId, slot, keptHostname, serviceLabels, specVersion } = task
  if (keptHostname && !(SERVICE.firstStart.label in serviceLabels))
    throw new ClusterViolation(KEEPS_HOSTNAME, `${id} is not of a project, and has the name ${keptHostname}`)
  const before = newest(view.tasksOfSlot(serviceId, slot).filter((one) => one.nodeId !== '' && isOlder(one, task)))
  // Another spec may end the rule.
  const isSameSpec = before?.specVersion === specVersion && view.get('service', serviceId)?.specVersion === specVersion
  if (before?.keptHostname && (keptHostname || isSameSpec) && before.keptHostname !== keptHostname)
    throw new ClusterViolation(KEEPS_HOSTNAME, `${before.id} has ${before.keptHostname}, and ${id} has ${keptHostname}`)
}
