// Finds the tasks that have ended for good, because their restart policy gives them no successor, and asks for their start in a release.

import type { Service, Task } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { nodeSuitsService } from '../tasks/constraint.ts'
import { askToLeave } from '../tasks/leaving.ts'
import { isMigration } from '../tasks/migrations.ts'
import { currentTasks, looksLikeOneShot } from '../tasks/restart-policy.ts'
import { isGlobal, replicas } from '../tasks/service-settings.ts'
import { isLive, isReadyAndActive, slotsOf } from '../tasks/slots.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'

export type EndedTasks = NonNullable<ReleaseStep['startsAgain']>

/** The most tasks of a service that one release starts again. More would not fit into the transaction that writes the service. */
const MAX_STARTED = 100

/**
 * The last task of each slot in which nothing runs or will run, even after the service gets `spec`. Jobs and migrations have rules of their
 * own, so that one that has completed does not run twice on the same data. Neither does other one-shot work.
 */
export function endedTasks(view: StoreView, service: Service, spec: ServiceSpec, which: EndedTasks): readonly Task[] {
  if (service.jobStatus || isMigration(view, service) !== (which === 'migration')) return []
  const slots = slotsOf(view.tasksOfService(service.id), isGlobal(service.spec))
  const versions = [service, { ...service, spec, specVersion: service.specVersion + 1 }].map(
    (one) => new DirtyTasks(one),
  )
  const ended = slots
    .flatMap((slot) => (slot.live.length === 0 ? currentTasks(service, slot) : []))
    .filter(
      (task) => which === 'migration' || !hasSucceeded(task) || (which === 'ended' && !looksLikeOneShot(service, task)),
    )
    .filter((task) => !versions.some((dirty) => dirty.has(task, view.get('node', task.nodeId))))
  if (isGlobal(service.spec)) return ended.filter((task) => hasPlace(view, task, spec)).slice(0, MAX_STARTED)
  const missing = replicas(spec) - slots.filter(({ tasks }) => tasks.some(isLive)).length
  return ended.slice(0, Math.max(0, Math.min(missing, MAX_STARTED)))
}

export function startAgain(tasks: readonly Task[], nowMs: number): Transaction {
  return tasks.map((task) =>
    askToLeave(task, { kind: 'release', detail: 'a release has started the slot again' }, nowMs),
  )
}

function hasSucceeded({ status }: Task): boolean {
  return status.state === 'complete' && !status.cause?.EndedByNode
}

function hasPlace(view: StoreView, { nodeId }: Task, spec: ServiceSpec): boolean {
  const node = view.get('node', nodeId)
  return node !== undefined && isReadyAndActive(node) && nodeSuitsService(node, spec)
}
