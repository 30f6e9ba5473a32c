// Decides which stack's data a named volume holds. The engine mounts whichever volume has the name, so only the name can be checked.

import { namedVolumes } from '../../../api/kinds/groups.ts'
import type { Service, Volume } from '../../../api/objects.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stack-plan.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { isPlain, isRemote } from './mount-rules.ts'
import { type NamePattern, namePattern } from './name-pattern.ts'
import { ownsName, stackIn, whyNotOwned } from './stack-names.ts'
import type { Scope, Violation } from './violation.ts'

/** A mount of a service's current or previous spec. */
interface Use {
  readonly stack: string | undefined
  readonly mount: MountSpec
  readonly pattern: NamePattern | undefined
}

/** A cache: a mount with a template is compared with the mounts of all services, and building their patterns is slow. */
const knownUses = new WeakMap<Service, readonly Use[]>()

export function volumeViolations(spec: ServiceSpec, scope: Scope): readonly Violation[] {
  return namedVolumes(spec).flatMap((mount) => volumeViolation(mount, spec, scope) ?? [])
}

function volumeViolation(mount: MountSpec, spec: ServiceSpec, scope: Scope): Violation | undefined {
  const { view, stack } = scope
  const { Source = '', VolumeOptions } = mount
  const mounts = `mounts the volume ${Source}`
  const pattern = namePattern(Source, spec)
  if (!pattern) return { rule: 'foreign-volume', does: `${mounts}, whose template could name any volume` }
  const isOwnName = ownsName(scope, pattern.prefix, !pattern.isFixed)
  const badName = `${mounts}, whose name ${whyNotOwned(scope, pattern.prefix)}`
  // A stack file labels the volumes that it defines. An external volume has no such label and could hold any data.
  if (!isOwnName && VolumeOptions?.Labels?.[STACK_LABEL] !== stack) return { rule: 'foreign-volume', does: badName }
  const records = pattern.isFixed
    ? view.volumesNamed(pattern.prefix)
    : view.list('volume').filter((volume) => pattern.matches(volume.spec.Name))
  const services = pattern.isFixed ? view.servicesThatMayMount(pattern.prefix) : view.list('service')
  const namesakes = services.flatMap(usesOf).filter((use) => use.pattern?.overlaps(pattern))
  const isForeign =
    records.some((volume) => hasForeignData(volume, stack)) ||
    namesakes.some((use) => use.stack !== stack && !isGuestReader(use.mount, stack))
  if (isForeign)
    return { rule: 'foreign-volume', does: isOwnName ? `${mounts}, which has data from outside its stack` : badName }
  const drivers = namesakes.map((use) => use.mount.VolumeOptions?.DriverConfig).filter((driver) => !isPlain(driver))
  const hadOptions = `${mounts}, which was created with a driver or options`
  if (records.some(({ storage }) => storage === 'fixed') || !drivers.every(isRemote))
    return { rule: 'volume-driver', does: hadOptions }
  if (drivers.length > 0 && isPlain(VolumeOptions?.DriverConfig)) return { rule: 'remote-volume', does: hadOptions }
  return isOwnName ? undefined : { rule: 'name', does: badName }
}

function usesOf(service: Service): readonly Use[] {
  const uses =
    knownUses.get(service) ??
    [service.spec, service.previousSpec ?? {}].flatMap((spec) =>
      namedVolumes(spec).map((mount) => ({
        stack: stackIn(spec),
        mount,
        pattern: namePattern(mount.Source ?? '', spec),
      })),
    )
  knownUses.set(service, uses)
  return uses
}

/** A read-only mount of the stack's volume from outside the stack, for example by an admin's backup service. */
function isGuestReader({ ReadOnly, VolumeOptions }: MountSpec, stack: string): boolean {
  return ReadOnly === true && (stackIn(VolumeOptions) ?? stack) === stack
}

/** Claims outlast their service, so the data of a removed stack still belongs to that stack. */
function hasForeignData({ spec, slots, guest }: Volume, stack: string): boolean {
  const isOutside = (claim: Pick<VolumeSlot, 'service' | 'stack'>): boolean =>
    claim.stack === undefined ? !claim.service.startsWith(`${stack}_`) : claim.stack !== stack
  const isOfCompose = spec.Labels['com.docker.compose.project'] !== undefined
  return (
    (stackIn(spec) ?? (isOfCompose ? '' : stack)) !== stack || [...slots, ...(guest ? [guest] : [])].some(isOutside)
  )
}
