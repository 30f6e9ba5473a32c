// Decides which stack an admin has given a volume to. A volume that Compose has made lacks the stack's label for ever, and one with `name:`
// lacks its prefix. Labels prove nothing here, because a deployer sets them too; only a mount that an admin has deployed does. Pure.

import { standInOf } from '../../../api/hooks/step-job.ts'
import { namedVolumes } from '../../../api/kinds/groups.ts'
import type { Volume } from '../../../api/objects.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import type { StoreView } from '../../store/types.ts'
import { stackIn } from './stack-names.ts'

export const COMPOSE_PROJECT_LABEL = 'com.docker.compose.project'

interface AdminMount {
  readonly stack: string | undefined
  readonly service: string | undefined
  readonly isReadOnly: boolean
}

/** @param view the whole store */
export function volumeOwner(view: StoreView, volume: Volume): string | undefined {
  if (volume.owner !== undefined) return volume.owner
  const { spec, slots, guest } = volume
  const mounts = adminMounts(view, spec.Name)
  const stack = mounts[0]?.stack
  if (stack === undefined || mounts.some((one) => one.stack !== stack) || (stackIn(spec) ?? stack) !== stack)
    return undefined
  const claimants = [...slots, ...(guest ? [guest] : [])].map(({ service }) => service)
  if (mounts.some(({ service = '' }) => claimants.includes(service))) return stack
  // Another node may have unrelated data under this name. A writer's claim tells which volume is meant, but a reader has none.
  const isMeant = view.volumesNamed(spec.Name).length === 1 || mounts.every(({ isReadOnly }) => isReadOnly)
  return isMeant && (spec.Labels[COMPOSE_PROJECT_LABEL] ?? stack) === stack ? stack : undefined
}

/** A stack file labels the volumes that it defines. An external volume has no such label. */
export function isDeclared({ VolumeOptions }: MountSpec, spec: ServiceSpec): boolean {
  return stackIn(spec) !== undefined && stackIn(VolumeOptions) === stackIn(spec)
}

/** The mounts by which an admin has declared the volume as one of a stack. */
function adminMounts(view: StoreView, name: string): readonly AdminMount[] {
  return view
    .servicesThatMayMount(name)
    .filter((service) => !standInOf(service) && !service.plainVolumes?.includes(name))
    .flatMap(({ spec }) =>
      namedVolumes(spec)
        .filter((mount) => mount.Source === name && isDeclared(mount, spec))
        .map(({ ReadOnly = false }) => ({ stack: stackIn(spec), service: spec.Name, isReadOnly: ReadOnly })),
    )
}
