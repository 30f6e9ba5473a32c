// Handles the `VOLUME`s of an image that a service does not mount. Under Compose their data outlives a container, so the worker gives them
// named volumes; only it knows the image for certain. The spec lists the same volumes as marked mounts, so that the managers keep the slot
// with its data. A task gets the volumes either way, so adding these mounts replaces no task.

import { resolve } from 'node:path/posix'
import { engineFields } from '../services/container-labels.ts'
import type { ContainerSpec, Labels, MountSpec, TaskSpec } from '../spec.ts'
import { DATABASE_VOLUME_LABEL, IMAGE_VOLUME_LABEL, packedMounts } from '../stacks/project-files.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { anonymousVolume } from '../volumes/project-names.ts'

/** Paths and names whose files are usually not meant to last. */
export const SCRATCH = /(^|[/._-])(node_modules|vendor|venv|te?mp|cache|run|logs?)([/._-]|$)/

export function isImageVolume({ VolumeOptions }: MountSpec): boolean {
  const labels = VolumeOptions?.Labels
  return (labels?.[IMAGE_VOLUME_LABEL] ?? labels?.[DATABASE_VOLUME_LABEL]) !== undefined
}

/** The `VOLUME`s of its image that the container lists as mounts. */
export function imageVolumePaths(container: ContainerSpec | undefined): readonly string[] {
  return (container?.Mounts ?? []).filter(isImageVolume).map(({ Target = '' }) => Target)
}

/** @param service with the stack's prefix */
export function imageVolumeMount(stack: string, service: string, path: string): MountSpec {
  return {
    Type: 'volume',
    Source: `${stack}_${anonymousVolume(service.slice(stack.length + 1), path)}`,
    Target: path,
    VolumeOptions: { Labels: { [STACK_LABEL]: stack, [IMAGE_VOLUME_LABEL]: path } },
  }
}

/** The container with these mounts for its image's volumes, in place of those that it has. */
export function withImageVolumes(container: ContainerSpec, mounts: readonly MountSpec[]): ContainerSpec {
  const { Mounts: before = [], ...rest } = container
  if (mounts.length === 0 && !before.some(isImageVolume)) return container
  const Mounts = [...before.filter((mount) => !isImageVolume(mount)), ...mounts]
  return Mounts.length > 0 ? { ...rest, Mounts } : rest
}

export function withoutImageVolumes(spec: TaskSpec): TaskSpec {
  return spec.ContainerSpec ? { ...spec, ContainerSpec: withImageVolumes(spec.ContainerSpec, []) } : spec
}

/**
 * Those of an image's `VOLUME`s that would hold data in an anonymous volume. A mount above or below such a path does not count, because
 * the engine still creates a volume at the path itself.
 * @param labels of the service
 */
export function unmountedVolumes(
  container: ContainerSpec,
  labels: Labels | undefined,
  declared: readonly string[],
): readonly string[] {
  const targets = [
    ...(container.Mounts ?? []).flatMap((mount) => (isImageVolume(mount) ? [] : (mount.Target ?? ''))),
    ...packedMounts(container).map(({ path }) => path),
    ...Object.keys(engineFields(labels).host.Tmpfs ?? {}),
  ]
  const mounted = new Set(targets.map((path) => resolve('/', path)))
  const paths = new Set(declared.map((path) => resolve('/', path)))
  return [...paths].filter((path) => !mounted.has(path) && !SCRATCH.test(path)).sort()
}
