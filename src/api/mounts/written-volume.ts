// The volume with the project files that a replica has changed (api/mounts/written-files.ts). As with database-volumes.ts, the service notes
// it beside its spec, and only its tasks list the mount. Pure.

import type { ContainerSpec, Labels, MountSpec, TaskSpec } from '../spec.ts'
import { WRITTEN_BY_LABEL } from '../stacks/project-files.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import { keptMounts } from './written-files.ts'

/** No program reads the volume. It is mounted so that the engine does not prune it. Any other folder may be a read-only mount. */
const TARGET = '/.swarmctl-written'

export interface Replica {
  readonly serviceName: string
  readonly slot: number
}

export function writtenVolumeName({ serviceName, slot }: Replica): string {
  return `${serviceName}.written.${slot}`
}

/** undefined for the name of any other volume. */
export function writerOf(volumeName: string): Replica | undefined {
  const [, serviceName, slot] = /^(.+)\.written\.(\d{1,9})$/.exec(volumeName) ?? []
  return serviceName === undefined ? undefined : { serviceName, slot: Number(slot) }
}

export function writtenVolumeLabels(serviceName: string, { [STACK_LABEL]: stack }: Labels = {}): Labels {
  return { ...(stack !== undefined && { [STACK_LABEL]: stack }), [WRITTEN_BY_LABEL]: serviceName }
}

export function writtenVolumeMount({ serviceName, slot }: Replica, labels: Labels | undefined): MountSpec {
  return {
    Type: 'volume',
    // The template marks the volume as that of one replica. A global service has none, and so a volume of one name on each node.
    Source: writtenVolumeName({ serviceName, slot }).replace(/[1-9]\d*$/, '{{.Task.Slot}}'),
    Target: TARGET,
    VolumeOptions: { Labels: writtenVolumeLabels(serviceName, labels) },
  }
}

export function isWrittenVolume({ Target, VolumeOptions }: MountSpec): boolean {
  return Target === TARGET && VolumeOptions?.Labels?.[WRITTEN_BY_LABEL] !== undefined
}

export function hasWrittenVolume(container: ContainerSpec | undefined): boolean {
  return container?.Mounts?.some(isWrittenVolume) === true
}

/** Returns `spec` itself if it has the mount, or no files that are kept. */
export function withWrittenVolume(spec: TaskSpec, replica: Replica, labels: Labels | undefined): TaskSpec {
  const { ContainerSpec: container } = spec
  if (!container || hasWrittenVolume(container) || keptMounts(container, labels).length === 0) return spec
  const Mounts = [...(container.Mounts ?? []), writtenVolumeMount(replica, labels)]
  return { ...spec, ContainerSpec: { ...container, Mounts } }
}
