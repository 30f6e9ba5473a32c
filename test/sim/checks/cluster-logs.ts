// A task continues the log of the one that it replaces, unless it runs another version.

import { isDeepStrictEqual } from 'node:util'
import type { Task } from '../../../src/api/objects.ts'
import { recreationsOf } from '../../../src/api/services/forced-update.ts'
import { logVersionOf } from '../../../src/api/tasks/log-version.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

const ONE_LOG = 'a replica has one log for each version'

/** @param task has just been created @throws {ClusterViolation} */
export function checkLogVersion(task: Task, view: StoreView): void {
  const before = view.get('task', task.origin?.predecessorId ?? '')
  if (!before) return
  const isContinued = logVersionOf(before) === logVersionOf(task)
  if (isDeepStrictEqual(settingsOf(before), settingsOf(task)) && !isContinued)
    throw new ClusterViolation(ONE_LOG, `${task.id} has the spec of ${before.id}, and begins a new log`)
  if (isContinued && containerOf(before) !== containerOf(task))
    throw new ClusterViolation(ONE_LOG, `${task.id} continues the log of ${before.id}, which is of another version`)
}

function settingsOf({ spec, serviceLabels, endpoint, httpRole }: Task): unknown {
  return [{ ...spec, ForceUpdate: recreationsOf(spec) }, serviceLabels, endpoint?.spec, httpRole]
}

function containerOf({ spec }: Task): string {
  return `${spec.ContainerSpec?.Image} ${recreationsOf(spec)}`
}
