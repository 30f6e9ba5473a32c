// Rule 4: two containers write to one volume at once only if the user has asked for that.

import type { Task } from '../../../src/api/objects.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { Start } from './data-claims.ts'
import type { TaskTimes } from './data-task-times.ts'

export const WRITERS_LABEL = 'io.swarmctl.writers'

/**
 * Call this before the container counts as running.
 * @returns whether it shares the volume with another writer
 * @throws {ClusterViolation}
 */
export function checkWriters(start: Start, times: TaskTimes): boolean {
  const { machine, task, mount } = start
  const others = machine.volumes.writersOf(mount.name)
  const rival = others.find((other) => !mayOverlap(start, other, times))
  if (!rival) return others.length > 0
  throw new ClusterViolation(
    'one writer at a time',
    `${taskTitle(task)} starts while ${taskTitle(rival)} writes to ${mount.name} on ${machine.host}`,
  )
}

function mayOverlap(start: Start, other: Task, times: TaskTimes): boolean {
  const { task, mount, assignment, view } = start
  if (times.retiredMs(other) < assignment.atMs) return onlyShares(start, other, times)
  if (other.serviceId !== task.serviceId || other.slot !== task.slot) return true
  const service = view.get('service', task.serviceId)
  const configs = [service?.spec, service?.previousSpec].flatMap((spec) => [spec?.UpdateConfig, spec?.RollbackConfig])
  const isStartFirst = !service || configs.some((config) => config?.Order === 'start-first')
  return isStartFirst && mount.labels[WRITERS_LABEL] !== '1'
}

/** Whether the task cannot be the successor of the retired one: that one's service goes on, or the task replaces another replica. */
function onlyShares({ task, mount, assignment, view }: Start, retired: Task, times: TaskTimes): boolean {
  if (mount.labels[WRITERS_LABEL] === '1' || !view.get('task', retired.id)) return false
  if (retired.serviceId !== task.serviceId) return times.emptiedMs(retired, view) >= assignment.atMs
  return retired.slot !== task.slot && task.origin?.predecessorId !== undefined
}

function taskTitle({ serviceName, slot, id }: Task): string {
  return `${serviceName}.${slot} (${id})`
}
