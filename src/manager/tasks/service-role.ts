// Gives `databaseRole` the facts that only the store has.

import type { DataPlace } from '../../api/database/place.ts'
import {
  DATABASE_LABEL,
  type DatabaseRole,
  databaseLabel,
  databaseRole,
  unmountedDirectory,
} from '../../api/database/role.ts'
import { reportedPlace } from '../../api/database/source.ts'
import { isTwin, programOf } from '../../api/database/twin.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'
import { isAwaitedToComplete } from './migrations.ts'
import { isJob } from './service-settings.ts'

/** @param spec the service's present spec, or its next one */
export function serviceRole(view: StoreView, spec: ServiceSpec): DatabaseRole | undefined {
  return databaseRole(spec.TaskTemplate?.ContainerSpec, spec.Labels, {
    isOneShot: () => isJob(spec) || isScheduled(view, spec) || isAwaitedToComplete(view, spec),
    reported: () => reportedOf(view, spec),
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

function isScheduled(view: StoreView, { Name = '' }: ServiceSpec): boolean {
  return view.byName('service', Name)?.schedule !== undefined
}
