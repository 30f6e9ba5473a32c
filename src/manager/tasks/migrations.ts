// A migration runs once, to completion. It is a `pre_start` step, or a job or one-shot service whose completion another service waits for.
// Code that stops, replaces or moves a task first asks this file whether the task is a running migration. Only a user can end a migration:
// with `service rm`, `service update --force`, a scale-down, or `node rm` for a node that does not return.

import { endsWithExit } from '../../api/convergence/exit-meaning.ts'
import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from './service-settings.ts'
import { hasEnded, isLive, mayRun } from './slots.ts'
import { outlastsStop } from './stopped-service.ts'

/**
 * Caches the names of the services whose completion another service waits for. The key is the list that was searched: the store's list of
 * services, which stays the same object until a service changes, or a release's list of revisions.
 */
const AWAITED = new WeakMap<object, ReadonlySet<string>>()

/** @param run a task of the service, whose possibly older spec is checked in place of the service's current one */
export function isMigration(
  view: StoreView,
  service: Service,
  run: Pick<Task, 'spec' | 'specVersion'> = { spec: service.spec.TaskTemplate ?? {}, specVersion: service.specVersion },
): boolean {
  const { spec, schedule } = service
  if (schedule || !endsWithExit(run.spec, isJob(spec))) return false
  const services = view.list('service')
  if (awaitedBy(services, () => services).has(spec.Name ?? '')) return true
  // Check releases too: dependent services get their new specs only after the migration, and lose them in a rollback.
  const history = view.releasesOf(spec.Labels?.[STACK_LABEL] ?? '')
  const origin = history.findLast(({ baseIndex }) => baseIndex < run.specVersion)
  // The newest release counts only for a job. If it turns a long-running service into a one-shot service, an old task that never ends must
  // not be taken for a migration.
  return [origin, isJob(spec) && history.at(-1)].some((release) => release && isMigrationIn(view, release, spec))
}

/**
 * Whether another service waits for the completion of this one, whatever its restart policy. The release that has brought the spec counts
 * too, because its other services get their specs later.
 * @param specVersion that of a task; by default, the spec is the newest
 */
export function isAwaitedToComplete(
  view: StoreView,
  { Name = '', Labels }: ServiceSpec,
  specVersion = Infinity,
): boolean {
  const services = view.list('service')
  if (awaitedBy(services, () => services).has(Name)) return true
  const origin = view.releasesOf(Labels?.[STACK_LABEL] ?? '').findLast(({ baseIndex }) => baseIndex < specVersion)
  return origin !== undefined && awaitedIn(view, origin).has(Name)
}

/** Whether the spec is a migration in this release: its tasks run to completion, and another service of the release waits for that. */
export function isMigrationIn(view: StoreView, release: Release, spec: ServiceSpec): boolean {
  return awaitedIn(view, release).has(spec.Name ?? '') && endsWithExit(spec.TaskTemplate, isJob(spec))
}

/**
 * Whether the task is a running migration, which must be neither stopped nor replaced. It counts as running from its assignment on, because
 * the report of its start may be in flight. It also counts on a node that is down, because that node may only be disconnected.
 */
export function isRunningMigration(view: StoreView, task: Task): boolean {
  if (!isLive(task) || !mayRun(task) || isHeldBack(task) || !view.get('node', task.nodeId)) return false
  if (task.standsFor) return true
  const service = view.get('service', task.serviceId)
  if (!service || (service.stopped && !outlastsStop(task, service.stopped))) return false
  if ((service.spec.TaskTemplate?.ForceUpdate ?? 0) > (task.spec.ForceUpdate ?? 0)) return false
  return isMigration(view, service, task)
}

/**
 * A server step waits as `ready` for its servers to stop, and then runs. One for which no server stops may wait for ever, so the next
 * release must be able to replace it.
 */
function isHeldBack(task: Task): boolean {
  const { serverStep, desiredState, status } = task
  if (serverStep?.stops.length) return isBeforeTurn(task)
  return desiredState === 'ready' || (serverStep !== undefined && status.cause?.OtherServer?.IsAwaited === true)
}

/** Whether the task is a one-shot migration that did not complete, and its service was updated since, even with the same spec. */
export function isToBeRepeated(view: StoreView, service: Service, task: Task): boolean {
  if (task.specVersion === service.specVersion || isJob(service.spec) || task.status.state === 'complete') return false
  return (hasEnded(task) || !isLive(task)) && isMigration(view, service)
}

/**
 * Whether another service waits for this service to complete, and it never has. It may then run even with an earlier spec, because no
 * migration can be repeated.
 */
export function awaitsFirstRun(view: StoreView, { id, spec }: Service): boolean {
  const waitsForIt = ({ status: { state, wait } }: Task): boolean =>
    state === 'pending' &&
    wait?.For === 'services' &&
    wait.Services.some(({ Name, Until }) => Name === spec.Name && Until !== 'stopped')
  if (view.tasksOfService(id).some(({ status }) => status.state === 'complete')) return false
  return view.list('service').some((other) => view.tasksOfService(other.id).some(waitsForIt))
}

/**
 * Returns the service marked as idle, so that it starts no task until its next update. The mark is in `jobStatus`, so a one-shot service
 * has that field meanwhile, although it is not a job.
 */
export function withoutRun(service: Service): Service {
  const { jobStatus = { iteration: 0, lastExecution: service.meta.createdAt } } = service
  return {
    ...service,
    jobStatus: { ...jobStatus, isIdle: true },
    ...(!service.jobStatus && { updateStatus: undefined }),
  }
}

/** Keeps a rolled-back one-shot service idle after a label change or scaling, so that its old spec does not run again. */
export function keepingIdle(current: Service, next: Service): Service {
  const isSame = specsEqual(current.spec.TaskTemplate, next.spec.TaskTemplate)
  return current.jobStatus?.isIdle && !next.jobStatus && isSame ? { ...next, jobStatus: current.jobStatus } : next
}

function awaitedIn(view: StoreView, { revisionIds }: Release): ReadonlySet<string> {
  return awaitedBy(revisionIds, () => revisionIds.flatMap((id) => view.get('revision', id) ?? []))
}

function awaitedBy(key: object, waiters: () => readonly { readonly spec: ServiceSpec }[]): ReadonlySet<string> {
  const known = AWAITED.get(key)
  if (known) return known
  const needs = waiters().flatMap(({ spec }) => dependenciesOf(spec.Labels))
  const names = new Set(needs.flatMap(({ service, condition }) => (condition === 'completed' ? service : [])))
  AWAITED.set(key, names)
  return names
}
