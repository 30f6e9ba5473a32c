// Outside a project, only a database server keeps the data in a `VOLUME` of its image. Docker's clients must see the spec as they have sent
// it, so the service notes these paths beside its spec, and only its tasks list them as mounts. Pure.

import { SERVICE } from '../settings/services.ts'
import { settingValue } from '../settings/setting.ts'
import type { ContainerSpec, Labels, MountSpec, ServiceSpec, TaskSpec } from '../spec.ts'
import { DATABASE_VOLUME_LABEL } from '../stacks/project-files.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { anonymousVolume } from '../volumes/project-names.ts'
import { mountAt } from './data-mounts.ts'
import { imageVolumeMount, unmountedVolumes } from './image-volumes.ts'

interface NotedService {
  readonly spec: ServiceSpec
  readonly databaseVolumes?: { readonly paths: readonly string[] } | undefined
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

/** The spec of the service's next task. */
export function taskSpecOf({ spec, databaseVolumes }: NotedService): TaskSpec {
  const { Name = '', Labels, TaskTemplate = {} } = spec
  return databaseVolumes ? withDatabaseVolumes(TaskTemplate, Name, Labels, databaseVolumes.paths) : TaskTemplate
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

/** A task's spec as its service has it. */
export function withoutDatabaseVolumes(spec: TaskSpec): TaskSpec {
  if (!spec.ContainerSpec?.Mounts?.some(isDatabaseVolume)) return spec
  const { Mounts: all, ...container } = spec.ContainerSpec
  const Mounts = all.filter((mount) => !isDatabaseVolume(mount))
  return { ...spec, ContainerSpec: Mounts.length > 0 ? { ...container, Mounts } : container }
}
