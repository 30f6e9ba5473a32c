// While an update is paused, a slot that it has not reached keeps its version, whatever replaces its task: a crash, a reboot, a drain or a
// move. docs/reference/updates.md names the exceptions.

import type { Service, Task } from '../../../src/api/objects.ts'
import { isRepeatable } from '../../../src/manager/orchestrator/kept-version.ts'
import { wasAssigned } from '../../../src/manager/placement/disk-pressure-filter.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { hasFailed, isLive, isRunning, slotKey } from '../../../src/manager/tasks/slots.ts'
import { isPaused } from '../../../src/manager/tasks/update-run.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { versionOf } from './cluster-programs.ts'

export class PausedUpdateWatch {
  /** by service id and slot: the old task that has run alone in the slot during the pause */
  readonly #unreached = new Map<string, Map<string, Task>>()

  forget(): void {
    this.#unreached.clear()
  }

  /** @throws {ClusterViolation} */
  observe({ id, old, new: next }: StoreEvent, view: StoreView): void {
    const serviceId = next?.kind === 'task' ? next.serviceId : id
    const service = view.get('service', serviceId)
    if (!service || !isPaused(service.updateStatus?.State)) {
      this.#unreached.delete(serviceId)
      return
    }
    const slots = this.#unreached.get(serviceId) ?? new Map<string, Task>()
    this.#unreached.set(serviceId, slots)
    if (next?.kind === 'task') {
      const kept = slots.get(slotKey(next))
      // A slot that was scaled away has no version to keep.
      if (next.desiredState === 'remove' && kept && isSameVersion(kept, next)) slots.delete(slotKey(next))
      else if (!old && followsFailedCopy(view, next)) slots.delete(slotKey(next))
      else if (!old && kept && !isSameVersion(kept, next) && isRepeatable(view, service, kept))
        throw new ClusterViolation(
          'a paused update spreads no further',
          `${next.serviceName}.${next.slot || next.nodeId} ran ${versionOf(kept.spec)}, and ${id} has ${versionOf(next.spec)}`,
        )
    }
    for (const task of unreachedTasks(service, view)) slots.set(slotKey(task), task)
  }
}

/** A slot may try the new version once a copy of the old one has failed too, or has found no node. */
function followsFailedCopy(view: StoreView, { origin }: Task): boolean {
  const copy = view.get('task', origin?.predecessorId ?? '')
  return copy?.hasKeptVersion === true && (hasFailed(copy) || !wasAssigned(copy))
}

function unreachedTasks(service: Service, view: StoreView): readonly Task[] {
  const live = view.tasksOfService(service.id).filter(isLive)
  return live.filter(
    (task) =>
      isRunning(task) &&
      versionOf(task.spec) !== versionOf(service.spec.TaskTemplate) &&
      live.every((other) => slotKey(other) !== slotKey(task) || isSameVersion(other, task)),
  )
}

function isSameVersion(a: Task, b: Task): boolean {
  return versionOf(a.spec) === versionOf(b.spec)
}
