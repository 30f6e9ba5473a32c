// A database may pass its health check long before it listens, as PostgreSQL does while it imports a dump, and its clients crash meanwhile.
// A release without an automatic rollback gains nothing from failing soon, so it waits for that database.

import { placedStartMs } from '../../api/convergence/slot-task.ts'
import type { Service, Task } from '../../api/objects.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import { hasHealthCheck } from '../../api/tasks/implied-wait.ts'
import { CLOSED_MAX_MS } from '../../api/tasks/listening.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { neighboursOf } from '../tasks/may-reach-data.ts'
import { serviceRole } from '../tasks/service-role.ts'
import { hasFailed, isLive, newest } from '../tasks/slots.ts'

export interface LateListener {
  readonly name: string
  /** false if it listens by now, but no task has had its chance since */
  readonly isSilent: boolean
}

/**
 * A late listener that the service needs: a dependency with a health check, or a database server on one of its networks.
 * undefined if there is none, or if the service does not crash.
 */
export function awaitedListener(view: StoreView, service: Service, nowMs: number): LateListener | undefined {
  const crashed = lastCrashed(view, service)
  if (!crashed) return undefined
  const dependencies = dependenciesOf(service.spec.Labels).flatMap((one) => view.byName('service', one.service) ?? [])
  const isNeeded = (other: Service, task: Task): boolean =>
    (dependencies.includes(other) && hasHealthCheck(task)) || serviceRole(view, other.spec) !== undefined
  const late = [...dependencies, ...neighboursOf(view, service)]
    .filter(({ id }) => id !== service.id)
    .flatMap((other) => lateTasks(view, other, crashed, nowMs).filter((task) => isNeeded(other, task)))
    .map(({ serviceName, status }) => ({ name: serviceName, isSilent: status.listeningPorts?.length === 0 }))
  return late.find(({ isSilent }) => isSilent) ?? late[0]
}

/** Whether `other` may have been too late for the last task of `service` that has crashed. */
export function isLateFor(view: StoreView, other: Service, service: Service, nowMs: number): boolean {
  const crashed = lastCrashed(view, service)
  return crashed !== undefined && lateTasks(view, other, crashed, nowMs).length > 0
}

export function lateListenerText({ name, isSilent }: LateListener): string {
  return isSilent
    ? `a task has crashed, waiting up to ${CLOSED_MAX_MS / 60_000} minutes for ${name} to listen`
    : `a task has crashed before ${name} listened, verifying that tasks are stable`
}

/** Its successor stands for a task that the history has dropped. */
function lastCrashed(view: StoreView, { id, specVersion }: Service): Task | undefined {
  const tasks = view.tasksOfService(id).filter((task) => task.specVersion === specVersion)
  return newest(tasks.filter(hasFailed)) ?? newest(tasks.filter(({ failures }) => failures))
}

/** The young tasks that listen nowhere, or have reported their ports only after the crashed task was created. */
function lateTasks(view: StoreView, other: Service, { createdIndex = Infinity }: Task, nowMs: number): readonly Task[] {
  const isLate = ({ status: { state, listeningPorts }, statusVersion }: Task): boolean =>
    state === 'running' && listeningPorts !== undefined && (listeningPorts.length === 0 || statusVersion > createdIndex)
  return view
    .tasksOfService(other.id)
    .filter((task) => isLive(task) && isLate(task) && nowMs < endOfWait(placedStartMs(task), CLOSED_MAX_MS, nowMs))
}
