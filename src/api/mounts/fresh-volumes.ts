// A project's anonymous volumes have names, so that they outlive a container. A one-off command must not get them by those names: as under
// Compose, it starts with empty ones, and leaves nothing in those of its service.

import type { MountSpec, ServiceSpec } from '../spec.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { anonymousVolume } from '../volumes/project-names.ts'
import { withoutImageVolumes } from './image-volumes.ts'

/** Those that `volumes_from` takes from another service stay, because they have that service's name. */
export function withFreshVolumes(spec: ServiceSpec): ServiceSpec {
  const { Name = '', Labels, TaskTemplate = {} } = spec
  const stack = Labels?.[STACK_LABEL]
  const task = withoutImageVolumes(TaskTemplate)
  if (stack === undefined || !task.ContainerSpec?.Mounts) return { ...spec, TaskTemplate: task }
  const fresh = (mount: MountSpec): MountSpec => {
    const { Source, ...anonymous } = mount
    return Source === `${stack}_${anonymousVolume(Name.slice(stack.length + 1), mount.Target ?? '')}`
      ? anonymous
      : mount
  }
  const ContainerSpec = { ...task.ContainerSpec, Mounts: task.ContainerSpec.Mounts.map(fresh) }
  return { ...spec, TaskTemplate: { ...task, ContainerSpec } }
}
