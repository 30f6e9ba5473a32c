// Decides in which `VOLUME`s of its image a service has a database (api/mounts/database-volumes.ts). Only a node knows what an image
// starts, so its tasks' reports tell. Pure.

import { databaseLabel } from '../../api/database/role.ts'
import { hasFeature } from '../../api/feature-levels.ts'
import { allowsDatabaseVolumes, databaseVolumeMount, hasOwnMount } from '../../api/mounts/database-volumes.ts'
import type { DatabaseVolumes, Service, Task } from '../../api/objects.ts'
import { DATABASE_VOLUME_LABEL, IMAGE_VOLUME_LABEL } from '../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { slotVolumeName } from '../../api/volumes/project-names.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { StoreView } from '../store/types.ts'
import { serviceKind } from './service-settings.ts'
import { isLive, isRunning, newest } from './slots.ts'

/** A server has one directory. Only updates that never complete add further paths. */
const MAX_PATHS = 8

/** Whether the service's replicas keep such data, if they turn out to have it. */
export function keepsDatabases(view: StoreView, { spec, schedule }: Pick<Service, 'spec' | 'schedule'>): boolean {
  const hasLastingSlots = serviceKind(spec) === 'replicated' && !schedule
  return hasLastingSlots && hasFeature(view.cluster(), 'imageDatabases') && allowsDatabaseVolumes(spec.Labels)
}

/** The `VOLUME` in which the task's node has found a server's directory. */
export function reportedVolume({ spec, status: { databaseTarget: path } }: Task): string | undefined {
  if (!path?.startsWith('/') || path.includes('{{') || hasOwnMount(spec, path)) return undefined
  // The node reports a template's result, which may be the target of such a mount.
  return spec.ContainerSpec?.Mounts?.some(({ Target }) => Target?.includes('{{')) ? undefined : path
}

/**
 * What the service should note. A path stays until all replicas run a server elsewhere, so that a failed update or a repair tool in the
 * server's place frees no replica from its data.
 */
export function nextDatabaseVolumes(view: StoreView, service: Service): DatabaseVolumes | undefined {
  const { spec, databaseVolumes: known } = service
  if (!keepsDatabases(view, service)) return known
  const tasks = view.tasksOfService(service.id)
  const reported = [...groupBy(tasks, ({ slot }) => slot).values()].flatMap(lastReported)
  const live = tasks.filter(isLive)
  const allRun = live.length > 0 && live.every(isRunning)
  const isUnfounded = known?.isInherited === true && databaseLabel(spec.Labels) === undefined
  if (!allRun || !(isUnfounded || live.every(({ status }) => status.databaseTarget)))
    return noted([...(known?.paths ?? []), ...reported], known?.isInherited === true && reported.length === 0)
  // A rollback may take the user's mount away again.
  const covered = known?.paths.filter((path) => hasOwnMount(spec.TaskTemplate ?? {}, path)) ?? []
  return noted([...covered, ...live.flatMap((task) => reportedVolume(task) ?? [])], false)
}

/** The service for a new task of this slot. Its last task may have crashed before the service has noted its report. Never store the result. */
export function withVolumeOfSlot(view: StoreView, service: Service, slot: number): Service {
  const reported = keepsDatabases(view, service) ? lastReported(view.tasksOfSlot(service.id, slot)) : []
  const databaseVolumes = noted([...(service.databaseVolumes?.paths ?? []), ...reported], false)
  return reported.length > 0 ? { ...service, databaseVolumes } : service
}

/** A new service starts on the data that a removed one of its name has left, as with a named volume. */
export function withInheritedVolumes(view: StoreView, service: Service): Service {
  const { Name = '', Labels } = service.spec
  const paths = (keepsDatabases(view, service) ? view.volumesOfService(Name) : []).flatMap(({ spec, slots }) => {
    const path = spec.Labels[DATABASE_VOLUME_LABEL] ?? spec.Labels[IMAGE_VOLUME_LABEL]
    if (path === undefined || spec.Labels[STACK_LABEL] !== Labels?.[STACK_LABEL]) return []
    const { Source = '' } = databaseVolumeMount(Name, Labels, path)
    return slots.some(({ slot }) => slotVolumeName(Source, slot) === spec.Name) ? path : []
  })
  return paths.length > 0 ? { ...service, databaseVolumes: noted(paths, true) } : service
}

function lastReported(tasksOfSlot: readonly Task[]): readonly string[] {
  const last = newest(tasksOfSlot.filter(({ status }) => status.databaseTarget))
  const path = last && reportedVolume(last)
  return path ? [path] : []
}

function noted(paths: readonly string[], isInherited: boolean): DatabaseVolumes | undefined {
  if (paths.length === 0) return undefined
  return { paths: [...new Set(paths)].slice(-MAX_PATHS).sort(), ...(isInherited && { isInherited }) }
}
