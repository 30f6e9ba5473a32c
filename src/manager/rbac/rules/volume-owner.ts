// Decides which stack an admin has given a volume to. A volume that Compose has made lacks the stack's label for ever, and one with `name:`
// lacks its prefix. Labels prove nothing here, because a deployer sets them too; only a mount that an admin has deployed does. Pure.

import { standInOf } from '../../../api/hooks/step-job.ts'
import { namedVolumes } from '../../../api/kinds/groups.ts'
import type { Service, Volume } from '../../../api/objects.ts'
import { isRunService } from '../../../api/projects/run-service.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL } from '../../../api/stacks/stack-plan.ts'
import { isClaimOf } from '../../../api/volumes/record.ts'
import type { StoreView } from '../../store/types.ts'
import { stackIn } from './stack-names.ts'

export type Claim = NonNullable<Volume['guest']>

/** A mount by which an admin has declared a volume as one of the service's stack. */
export interface AdminMount {
  readonly spec: ServiceSpec
  readonly mount: MountSpec
}

/** @param view the whole store */
export function volumeOwner(view: StoreView, volume: Volume): string | undefined {
  if (volume.owner !== undefined) return volume.owner
  const mounts = givingMounts(view, volume)
  const stack = stackIn(mounts[0]?.spec)
  if (stack === undefined || mounts.some(({ spec }) => stackIn(spec) !== stack)) return undefined
  const claims = claimsOn(volume)
  if ((stackIn(volume.spec) ?? stack) !== stack || !claims.every((claim) => isClaimOf(stack, claim))) return undefined
  const writers = mounts.filter(({ mount }) => !mount.ReadOnly)
  if (writers.some(({ spec }) => claims.some(({ service }) => service === spec.Name))) return stack
  // Another node may have unrelated data under this name. A writer's claim tells which volume is meant, but a reader has none.
  const isMeant = view.volumesNamed(volume.spec.Name).length === 1 || writers.length === 0
  return isMeant && volume.spec.Labels[COMPOSE_PROJECT_LABEL] === stack ? stack : undefined
}

/** The mounts that can make the volume their stack's. Reading does so only if Compose has made the volume for that project. */
export function givingMounts(view: StoreView, { spec: { Name, Labels } }: Volume): readonly AdminMount[] {
  return view
    .servicesThatMayMount(Name)
    .flatMap(adminMounts)
    .filter(({ mount }) => mount.Source === Name)
    .filter(({ spec, mount }) => !mount.ReadOnly || Labels[COMPOSE_PROJECT_LABEL] === stackIn(spec))
}

/** A one-off command has none, and neither has the temporary service that `compose run` starts it from. */
export function adminMounts(service: Service): readonly AdminMount[] {
  const { spec, plainVolumes = [] } = service
  if (standInOf(service) || isRunService(spec)) return []
  return namedVolumes(spec)
    .filter((mount) => isDeclared(mount, spec) && !plainVolumes.includes(mount.Source ?? ''))
    .map((mount) => ({ spec, mount }))
}

/** A stack file labels the volumes that it defines. An external volume has no such label. */
export function isDeclared({ VolumeOptions }: MountSpec, spec: ServiceSpec): boolean {
  return stackIn(spec) !== undefined && stackIn(VolumeOptions) === stackIn(spec)
}

/** A slot's claim outlasts its service, so the data of a removed stack still belongs to that stack. */
export function claimsOn({ slots, guest }: Volume): readonly Claim[] {
  return guest ? [...slots, guest] : slots
}
