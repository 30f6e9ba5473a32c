// Tells whether a service is a database whose old and new task would have the same directory, so that they must not run at once.

import { isPerTask, mountAt, writtenMounts } from '../../api/data-mounts.ts'
import { databaseServer, startsDatabase } from '../../api/database-server.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { MountSpec, ServiceSpec } from '../../api/spec.ts'
import { allowsAnyWriters } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'
import { isAwaitedToComplete } from './migrations.ts'
import { isJob } from './service-settings.ts'

/** @param spec the service's present spec, or its next one */
export function isSoleServer(view: StoreView, spec: ServiceSpec): boolean {
  if (onlyPreparesData(view, spec)) return false
  const { mount = reportedMount(view, spec), path = '' } = databaseServer(spec.TaskTemplate?.ContainerSpec) ?? {}
  if (!mount) return keepsImageData(spec)
  return !!mount.Source && !isPerTask(`${mount.Source}/${path}`) && !mayShare(view, spec, mount)
}

/** Whether the service is one-shot work that starts a server only on a condition. It is no server then, even if an older node reports one. */
export function onlyPreparesData(view: StoreView, spec: ServiceSpec): boolean {
  const container = spec.TaskTemplate?.ContainerSpec
  if (!startsDatabase(container) || startsDatabase(container, true)) return false
  return (
    isJob(spec) || view.byName('service', spec.Name ?? '')?.schedule !== undefined || isAwaitedToComplete(view, spec)
  )
}

/** Whether the user has allowed several writers. If only some nodes' volumes say so, the other nodes would refuse a second server. */
export function mayShare(view: StoreView, spec: ServiceSpec, mount: MountSpec): boolean {
  const [data] = writtenMounts({ ...spec, TaskTemplate: { ContainerSpec: { Mounts: [mount] } } })
  const volumes = view.volumesNamed(data?.name ?? '').map((volume) => volume.spec.Labels)
  return (volumes.length > 0 ? volumes : [{}]).every((labels) => allowsAnyWriters(spec.Labels, mount, labels))
}

/** Only a node knows what an image starts. Ended tasks count too, so that the answer stays the same during an update. */
function reportedMount(view: StoreView, { Name = '', TaskTemplate }: ServiceSpec): MountSpec | undefined {
  const written = TaskTemplate?.ContainerSpec?.Mounts?.filter(({ ReadOnly, Source }) => Source && !ReadOnly) ?? []
  const service = written.length > 0 && view.byName('service', Name)
  if (!service) return undefined
  const sources = view
    .tasksOfService(service.id)
    .map(({ spec, status }) => status.databaseTarget && mountAt(spec, status.databaseTarget)?.Source)
  return written.find(({ Source }) => sources.includes(Source))
}

/** A task has the volumes of its image even before the spec lists them. */
function keepsImageData({ Labels, TaskTemplate }: ServiceSpec): boolean {
  const keeps = settingValue(SERVICE.imageVolumes, Labels) === 'keep'
  return keeps && startsDatabase(TaskTemplate?.ContainerSpec) && !allowsAnyWriters(Labels, undefined)
}
