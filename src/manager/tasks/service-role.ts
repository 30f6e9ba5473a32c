// Gives `databaseRole` the facts that only the store has.

import type { DataPlace } from '../../api/database/place.ts'
import {
  DATABASE_LABEL,
  type DatabaseRole,
  databaseLabel,
  databaseRole,
  type RoleFacts,
  unmountedDirectory,
} from '../../api/database/role.ts'
import { reportedPlace } from '../../api/database/source.ts'
import { isTwin, programOf } from '../../api/database/twin.ts'
import { standInOf } from '../../api/hooks/step-job.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { repositoryOfImage } from '../../api/validation/image-reference.ts'
import type { StoreView } from '../store/types.ts'
import { isAwaitedToComplete } from './migrations.ts'
import { isGlobal, isJob, replicas } from './service-settings.ts'

export interface RoleOptions {
  /** the services that are deployed with this one, and may not exist yet */
  readonly deployed?: readonly ServiceSpec[]
  /** where a node has found the data earlier, in case no task tells it any more */
  readonly claimed?: DataPlace
}

/** @param spec the service's present spec, or its next one */
export function serviceRole(
  view: StoreView,
  spec: ServiceSpec,
  { deployed = [], claimed }: RoleOptions = {},
): DatabaseRole | undefined {
  return databaseRole(spec.TaskTemplate?.ContainerSpec, spec.Labels, {
    ...factsOf(view, spec, claimed),
    isClusterMember: () => isClusterMember(view, spec, deployed),
  })
}

/**
 * The task with the database label that its service has now, so that a change of the label needs no restart. It keeps its own if the new
 * directory is on none of its mounts. A step or a one-off command has its replica's label only if it runs the same server.
 */
export function withPresentRole<T extends SlotSpec>(view: StoreView, task: T): T {
  const { standsFor, serviceId, serviceLabels, spec } = task
  const service = standsFor ? view.byName('service', standsFor.serviceName) : view.get('service', serviceId)
  const text = service?.spec.Labels?.[DATABASE_LABEL]
  if (!service || text === serviceLabels[DATABASE_LABEL]) return task
  const { [DATABASE_LABEL]: _own, ...rest } = serviceLabels
  const Labels: Labels = text === undefined ? rest : { ...rest, [DATABASE_LABEL]: text }
  const isOtherProgram =
    standsFor &&
    databaseLabel(Labels) !== 'none' &&
    !isTwin(programOf(service.spec.TaskTemplate?.ContainerSpec), programOf(spec.ContainerSpec))
  return isOtherProgram || unmountedDirectory({ Labels, TaskTemplate: spec })
    ? task
    : { ...task, serviceLabels: Labels }
}

function factsOf(view: StoreView, spec: ServiceSpec, claimed?: DataPlace): RoleFacts {
  return {
    isOneShot: () => isJob(spec) || isScheduled(view, spec) || isAwaitedToComplete(view, spec),
    reported: () => reportedOf(view, spec) ?? claimed,
  }
}

/** Ended tasks count too, so that the answer stays the same during an update. */
function reportedOf(view: StoreView, { Name = '', TaskTemplate }: ServiceSpec): DataPlace | undefined {
  const written = TaskTemplate?.ContainerSpec?.Mounts?.filter(({ ReadOnly, Source }) => Source && !ReadOnly) ?? []
  const service = written.length > 0 && view.byName('service', Name)
  if (!service) return undefined
  const places = view.tasksOfService(service.id).flatMap((task) => reportedPlace(task) ?? [])
  return written.flatMap((mount) => {
    const place = places.find((one) => one.mount.Source === mount.Source)
    return place ? { ...place, mount } : []
  })[0]
}

/** Whether another server of the same image repository, stack and network could refill an empty folder. Replicas count too. */
function isClusterMember(view: StoreView, spec: ServiceSpec, deployed: readonly ServiceSpec[]): boolean {
  const networks = networksOf(view, spec)
  if (networks.length === 0) return false
  if (replicas(spec) > 1) return true
  const stored = view
    .servicesOfStack(spec.Labels?.[STACK_LABEL] ?? '')
    .flatMap((other) => (standInOf(other) || deployed.some(({ Name }) => Name === other.spec.Name) ? [] : other.spec))
  return [...deployed, ...stored].some(
    (other) =>
      other.Name !== spec.Name &&
      repositoryOf(other) === repositoryOf(spec) &&
      networksOf(view, other).some((network) => networks.includes(network)) &&
      keepsRunning(view, other) &&
      databaseRole(other.TaskTemplate?.ContainerSpec, other.Labels, factsOf(view, other))?.place !== undefined,
  )
}

function keepsRunning(view: StoreView, spec: ServiceSpec): boolean {
  return !isJob(spec) && !isScheduled(view, spec) && (isGlobal(spec) || replicas(spec) > 0)
}

function isScheduled(view: StoreView, { Name = '' }: ServiceSpec): boolean {
  return view.byName('service', Name)?.schedule !== undefined
}

/** By name, because a spec that is not stored yet has no ids. */
function networksOf(view: StoreView, { TaskTemplate }: ServiceSpec): readonly string[] {
  const targets = TaskTemplate?.Networks?.flatMap(({ Target }) => Target ?? []) ?? []
  return targets.map((target) => view.get('network', target)?.spec.Name ?? target)
}

/** As the user has spelled it. Two spellings suggest unrelated servers, and in doubt a server waits for its folder. */
function repositoryOf({ TaskTemplate }: ServiceSpec): string {
  return repositoryOfImage(TaskTemplate?.ContainerSpec?.Image ?? '')
}
