// A migration runs once, to completion. It is a `pre_start` step, or a job or one-shot service whose completion another service waits for.
// Code that stops, replaces or moves tasks checks here first. Only a user can end a migration: with `service rm`, `service update --force`,
// a scale-down, or `node rm` for a node that does not return.

import { dependenciesOf } from '../../api/depends-on.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import type { ServiceSpec, TaskSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { isJob, restartSettings } from './service-settings.ts'
import { hasEnded, isLive, mayRun } from './slots.ts'

/** A cache. Its key is the store's list of services, which stays the same until one changes, or a release's list of revisions. */
const AWAITED = new WeakMap<object, ReadonlySet<string>>()

/** @param run a task, which may have an older spec than its service; by default the service's own spec counts */
export function isMigration(
  view: StoreView,
  service: Service,
  run: Pick<Task, 'spec' | 'specVersion'> = { spec: service.spec.TaskTemplate ?? {}, specVersion: service.specVersion },
): boolean {
  const { spec, schedule } = service
  if (schedule || !endsForGood(spec, run.spec)) return false
  const services = view.list('service')
  if (awaitedBy(services, () => services).has(spec.Name ?? '')) return true
  // Check releases too: dependent services get their new specs only after the migration, and lose them in a rollback.
  const history = view.releasesOf(spec.Labels?.[STACK_LABEL] ?? '')
  const origin = history.findLast(({ baseIndex }) => baseIndex < run.specVersion)
  // Use the newest release only for a job: a service that becomes a one-shot service may still have a task that never ends.
  return [origin, isJob(spec) && history.at(-1)].some((release) => release && isMigrationIn(view, release, spec))
}

/** Whether the spec is that of a migration among the release's services. */
export function isMigrationIn(view: StoreView, release: Release, spec: ServiceSpec): boolean {
  const awaited = awaitedBy(release.revisionIds, () =>
    release.revisionIds.flatMap((id) => view.get('revision', id) ?? []),
  )
  return awaited.has(spec.Name ?? '') && endsForGood(spec, spec.TaskTemplate ?? {})
}

/**
 * Whether the task must be neither stopped nor replaced. This holds from its assignment on, because the report of its start may be in
 * flight. It also holds on a node that is down, which may only be disconnected.
 */
export function isRunningMigration(view: StoreView, task: Task): boolean {
  if (!isLive(task) || !mayRun(task) || task.desiredState === 'ready' || !view.get('node', task.nodeId)) return false
  if (task.standsFor) return true
  const service = view.get('service', task.serviceId)
  if (!service || (service.spec.TaskTemplate?.ForceUpdate ?? 0) > (task.spec.ForceUpdate ?? 0)) return false
  return isMigration(view, service, task)
}

/** Whether the task is a one-shot migration that did not complete, and its service was updated since, even with the same spec. */
export function isToBeRepeated(view: StoreView, service: Service, task: Task): boolean {
  if (task.specVersion === service.specVersion || isJob(service.spec) || task.status.state === 'complete') return false
  return (hasEnded(task) || !isLive(task)) && isMigration(view, service)
}

/** Whether another service still waits for this one's first completion, in which case no spec of this one is an old migration. */
export function awaitsFirstRun(view: StoreView, { id, spec }: Service): boolean {
  const waitsForIt = ({ status: { state, wait } }: Task): boolean =>
    state === 'pending' && wait?.For === 'services' && wait.Services.some(({ Name }) => Name === spec.Name)
  if (view.tasksOfService(id).some(({ status }) => status.state === 'complete')) return false
  return view.list('service').some((other) => view.tasksOfService(other.id).some(waitsForIt))
}

/** Makes the service start no task until its next update. Until then, a one-shot service has a job status. */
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

function endsForGood(spec: ServiceSpec, task: TaskSpec): boolean {
  return isJob(spec) || restartSettings(task).condition !== 'any'
}

function awaitedBy(key: object, waiters: () => readonly { readonly spec: ServiceSpec }[]): ReadonlySet<string> {
  const known = AWAITED.get(key)
  if (known) return known
  const needs = waiters().flatMap(({ spec }) => dependenciesOf(spec.Labels))
  const names = new Set(needs.flatMap(({ service, condition }) => (condition === 'completed' ? service : [])))
  AWAITED.set(key, names)
  return names
}
