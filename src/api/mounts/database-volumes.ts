// Outside a project, only a database server keeps the data in a `VOLUME` of its image. Docker's clients must see the spec as they have sent
// it, so the service notes these paths beside its spec, and only its tasks list them as mounts. Pure.

import { standInOf } from '../hooks/step-job.ts'
import { SERVICE } from '../settings/services.ts'
import { settingValue } from '../settings/setting.ts'
import type { ContainerSpec, Labels, MountSpec, ServiceSpec, TaskSpec } from '../spec.ts'
import { DATABASE_VOLUME_LABEL } from '../stacks/project-files.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { anonymousVolume } from '../volumes/project-names.ts'
import { mountAt } from './data-mounts.ts'
import { imageVolumeMount, unmountedVolumes } from './image-volumes.ts'
import { isWrittenVolume, withWrittenVolume } from './written-volume.ts'

interface NotedService extends NonNullable<Parameters<typeof standInOf>[0]> {
  readonly spec: ServiceSpec
  readonly databaseVolumes?: { readonly paths: readonly string[] } | undefined
  readonly writtenSlots?: readonly number[] | undefined
}

export function isDatabaseVolume({ VolumeOptions }: MountSpec): boolean {
  return VolumeOptions?.Labels?.[DATABASE_VOLUME_LABEL] !== undefined
}

/** In a stack, the volume has the name that `up` gives it, so that either command finds the other's data. */
export function databaseVolumeMount(serviceName: string, labels: Labels | undefined, path: string): MountSpec {
  const stack = labels?.[STACK_LABEL]
  const Source = serviceName.startsWith(`${stack}_`)
    ? imageVolumeMount(stack ?? '', serviceName, path).Source
    : undefined
  return {
    Type: 'volume',
    Source: Source ?? anonymousVolume(serviceName, path),
    Target: path,
    VolumeOptions: { Labels: { ...(stack !== undefined && { [STACK_LABEL]: stack }), [DATABASE_VOLUME_LABEL]: path } },
  }
}

/** Whether the labels let a replica keep such data. A project lists the `VOLUME`s of its images in its specs instead. */
export function allowsDatabaseVolumes(labels: Labels = {}): boolean {
  const choice = settingValue(SERVICE.imageVolumes, labels)
  const isOfUp = choice === 'keep' && SERVICE.firstStart.label in labels
  return choice !== 'drop' && !isOfUp && settingValue(SERVICE.database, labels) !== 'none'
}

export function databaseVolumesOf(container: ContainerSpec | undefined): readonly MountSpec[] {
  return container?.Mounts?.filter(isDatabaseVolume) ?? []
}

/** Whether the user's spec has a mount at this path of the container. */
export function hasOwnMount(spec: TaskSpec, path: string): boolean {
  const mount = mountAt(spec, path)
  return mount !== undefined && !isDatabaseVolume(mount)
}

/** The spec of the slot's next task. Without a slot, it has the mounts that any task may get. */
export function taskSpecOf(service: NotedService, slot = service.writtenSlots?.[0] ?? 0): TaskSpec {
  const { spec, databaseVolumes, writtenSlots } = service
  const { Name = '', Labels, TaskTemplate = {} } = spec
  const own = databaseVolumes ? withDatabaseVolumes(TaskTemplate, Name, Labels, databaseVolumes.paths) : TaskTemplate
  const replica = standInOf(service) ?? { serviceName: Name, slot }
  return writtenSlots?.includes(replica.slot) ? withWrittenVolume(own, replica, Labels) : own
}

/** Adds a mount at each of these paths that has none. Returns `spec` itself if there is nothing to add. */
export function withDatabaseVolumes(
  spec: TaskSpec,
  serviceName: string,
  labels: Labels | undefined,
  paths: readonly string[],
): TaskSpec {
  const { ContainerSpec: container } = spec
  if (!container || !allowsDatabaseVolumes(labels)) return spec
  const added = unmountedVolumes(container, labels, paths)
    .filter((path) => !mountAt(spec, path))
    .map((path) => databaseVolumeMount(serviceName, labels, path))
  if (added.length === 0) return spec
  return { ...spec, ContainerSpec: { ...container, Mounts: [...(container.Mounts ?? []), ...added] } }
}

/** Whether a service notes the mount beside its spec. */
export function isNotedVolume(mount: MountSpec): boolean {
  return isDatabaseVolume(mount) || isWrittenVolume(mount)
}

/** A task's spec as its service has it. */
export function withoutNotedVolumes(spec: TaskSpec): TaskSpec {
  if (!spec.ContainerSpec?.Mounts?.some(isNotedVolume)) return spec
  const { Mounts: all, ...container } = spec.ContainerSpec
  const Mounts = all.filter((mount) => !isNotedVolume(mount))
  return { ...spec, ContainerSpec: Mounts.length > 0 ? { ...container, Mounts } : container }
}
