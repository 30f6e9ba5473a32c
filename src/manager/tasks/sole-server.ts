// Tells whether a service is a database whose old and new task would have the same directory, so that they must not run at once.

import { isPerTask, writtenMounts } from '../../api/mounts/data-mounts.ts'
import { databaseVolumesOf, taskSpecOf } from '../../api/mounts/database-volumes.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { MountSpec, ServiceSpec } from '../../api/spec.ts'
import { allowsAnyWriters } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'
import { serviceRole } from './service-role.ts'

/** @param spec the service's present spec, or its next one */
export function isSoleServer(view: StoreView, spec: ServiceSpec): boolean {
  // Two servers on one directory would destroy it, and in Swarm each has its own, whatever the labels allow.
  const { databaseVolumes } = view.byName('service', spec.Name ?? '') ?? {}
  if (databaseVolumesOf(taskSpecOf({ spec, databaseVolumes }).ContainerSpec).length > 0) return true
  const role = serviceRole(view, spec)
  if (!role?.place) return role !== undefined && keepsImageData(spec)
  const { mount, path } = role.place
  return !isPerTask(`${mount.Source}/${path}`) && !mayShare(view, spec, mount)
}

/** Whether the user has allowed several writers. If only some nodes' volumes say so, the other nodes would refuse a second server. */
export function mayShare(view: StoreView, spec: ServiceSpec, mount: MountSpec): boolean {
  const [data] = writtenMounts({ ...spec, TaskTemplate: { ContainerSpec: { Mounts: [mount] } } })
  const volumes = view.volumesNamed(data?.name ?? '').map((volume) => volume.spec.Labels)
  return (volumes.length > 0 ? volumes : [{}]).every((labels) => allowsAnyWriters(spec.Labels, mount, labels))
}

/** A task has the volumes of its image even before the spec lists them. */
function keepsImageData({ Labels }: ServiceSpec): boolean {
  const keeps = settingValue(SERVICE.imageVolumes, Labels) === 'keep'
  return keeps && !allowsAnyWriters(Labels, undefined)
}
