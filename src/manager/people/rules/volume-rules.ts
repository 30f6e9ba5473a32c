// Whose data a named volume holds. The engine gives a container whichever volume has the name, so the name is all that can be judged.

import type { Volume } from '../../../api/objects.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stack-plan.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import type { Breach, Scope } from './breach.ts'
import { isPlain, isRemote } from './mount-rules.ts'
import { namePattern } from './name-pattern.ts'
import { ownsName, stackIn, whyNotOwned } from './stack-names.ts'

function namedVolumes({ TaskTemplate }: ServiceSpec): readonly MountSpec[] {
  return (TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(
    ({ Type = 'volume', Source }) => Type === 'volume' && Source,
  )
}

export function volumeBreaches(spec: ServiceSpec, scope: Scope): readonly Breach[] {
  return namedVolumes(spec).flatMap((mount) => volumeBreach(mount, spec, scope) ?? [])
}

function volumeBreach(mount: MountSpec, spec: ServiceSpec, scope: Scope): Breach | undefined {
  const { view, stack } = scope
  const { Source = '', VolumeOptions } = mount
  const mounts = `mounts the volume ${Source}`
  const pattern = namePattern(Source, spec)
  if (!pattern) return { rule: 'foreign-volume', does: `${mounts}, whose template could name any volume` }
  const isOwnName = ownsName(scope, pattern.prefix, !pattern.isFixed)
  const badName = `${mounts}, whose name ${whyNotOwned(scope, pattern.prefix)}`
  // A stack file labels the volumes that it defines. An external one may be anything.
  if (!isOwnName && VolumeOptions?.Labels?.[STACK_LABEL] !== stack) return { rule: 'foreign-volume', does: badName }
  const records = pattern.isFixed
    ? view.volumesNamed(pattern.prefix)
    : view.list('volume').filter((volume) => pattern.matches(volume.spec.Name))
  const namesakes = view
    .list('service')
    .flatMap((service) => [service.spec, service.previousSpec ?? {}])
    .flatMap((other) => namedVolumes(other).map((one) => ({ other, one })))
    .filter(({ other, one }) => namePattern(one.Source ?? '', other)?.overlaps(pattern))
  const isForeign =
    records.some((volume) => hasForeignData(volume, stack)) ||
    namesakes.some(({ other, one }) => stackIn(other) !== stack && !isGuestReader(one, stack))
  if (isForeign)
    return { rule: 'foreign-volume', does: isOwnName ? `${mounts}, which has data from outside its stack` : badName }
  const hadOptions =
    records.some(({ storage }) => storage === 'fixed') ||
    namesakes.map(({ one }) => one.VolumeOptions?.DriverConfig).some((driver) => !isPlain(driver) && !isRemote(driver))
  if (hadOptions) return { rule: 'volume-driver', does: `${mounts}, which was created with a driver or options` }
  return isOwnName ? undefined : { rule: 'name', does: badName }
}

/** Such as the backup service of an admin. */
function isGuestReader({ ReadOnly, VolumeOptions }: MountSpec, stack: string): boolean {
  return ReadOnly === true && (stackIn(VolumeOptions) ?? stack) === stack
}

/** Claims outlast their service, so the data of a removed stack stays its own. */
function hasForeignData({ spec, slots, guest }: Volume, stack: string): boolean {
  const isOutside = (claim: Pick<VolumeSlot, 'service' | 'stack'>): boolean =>
    claim.stack === undefined ? !claim.service.startsWith(`${stack}_`) : claim.stack !== stack
  const isOfCompose = spec.Labels['com.docker.compose.project'] !== undefined
  return (
    (stackIn(spec) ?? (isOfCompose ? '' : stack)) !== stack || [...slots, ...(guest ? [guest] : [])].some(isOutside)
  )
}
