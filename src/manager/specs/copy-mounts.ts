// Refuses a service of a copy (api/rbac/stack-copy.ts) that would write to the data of its source, or of anybody else.

import { isWithin } from '../../api/mounts/bind-sources.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Volume } from '../../api/objects.ts'
import type { StackCopy } from '../../api/rbac/stack-copy.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL, STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { isClaimOf } from '../../api/volumes/record.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { claimsOn } from '../rbac/rules/volume-owner.ts'
import { checkInWhole } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { volumesOfCopy } from '../tasks/copy-volumes.ts'
import { copyOf } from '../tasks/stack-copies.ts'
import { folderPlaces, haveFilesInCommon, type MountPlace, mountPlaces, type Place } from './mount-places.ts'

/** A place that is not the copy's. */
interface Taken {
  readonly place: Place
  /** whose it is, as in "service shop_db mounts" */
  readonly by: string
}

/**
 * @param view any caller's; the check reads the whole store, and its error names nothing that the caller may not see
 * @param copy the stack's mark, which need not be stored yet
 * @throws {CodedError} INVALID_ARGUMENT with the first such mount, and the key to change
 */
export function checkCopyMounts(
  view: StoreView,
  stack: string,
  copy: Pick<StackCopy, 'Source'>,
  specs: readonly ServiceSpec[],
): void {
  checkInWhole(view, (whole) => {
    const taken = takenPlaces(whole, stack, specs)
    for (const spec of specs) {
      for (const written of mountPlaces(whole, spec).filter(({ mount }) => !mount.ReadOnly)) {
        const other = taken.find(({ place }) => haveFilesInCommon(place, written.place))
        const clash = other ? clashText(written.place, other) : unknownStorage(whole, copy.Source, spec, written)
        if (!clash) continue
        const { Source, Target } = written.mount
        const fact = `service ${spec.Name} would write to ${Source || 'a volume'} at ${Target}, ${clash}`
        throw invalidArgument(
          printable(`${fact}. ${stack} is a copy, and must have data of its own: ${remedy(written)}, or add :ro`),
        )
      }
    }
  })
}

/** `checkCopyMounts` for one service, if its stack is a copy. A service of a copy's source may not write to that copy's data either. */
export function checkMountsIfCopy(view: StoreView, spec: ServiceSpec): void {
  const stack = spec.Labels?.[STACK_LABEL] ?? ''
  const copy = checkInWhole(view, (whole) => copyOf(whole, stack))
  if (copy) checkCopyMounts(view, stack, copy, [spec])
  else checkInWhole(view, (whole) => checkSourceMounts(whole, stack, spec))
}

/** Production would serve the copy's data, which `down --volumes` deletes. */
function checkSourceMounts(view: StoreView, source: string, spec: ServiceSpec): void {
  for (const { name: stack, copy } of view.list('stack')) {
    if (copy?.Source !== source) continue
    const taken = volumesOfCopy(view, stack).flatMap(placesOfRecord)
    const found = mountPlaces(view, spec).find(
      ({ mount, place }) => !mount.ReadOnly && taken.some((other) => isInside(place, other)),
    )
    if (!found) continue
    const fact = `service ${spec.Name} would write to ${found.mount.Source} at ${found.mount.Target}, which has the data of its copy ${stack}`
    throw invalidArgument(printable(`${fact}: change that mount, or run \`swarmctl stack promote ${stack}\` first`))
  }
}

/** A parent of the copy's folder does not count, because the service does not take that folder for its data. */
function isInside(place: Place, other: Place): boolean {
  return place.kind === 'folder' && other.kind === 'folder'
    ? isWithin(place.path, other.path)
    : haveFilesInCommon(place, other)
}

function placesOfRecord({ spec: { Name: name } }: Volume): readonly Place[] {
  return isFolder(name) ? folderPlaces(name) : [{ kind: 'volume', name }]
}

function takenPlaces(view: StoreView, stack: string, specs: readonly ServiceSpec[]): readonly Taken[] {
  const names = new Set(specs.map(({ Name }) => Name))
  const mounted = view
    .list('service')
    .filter(({ spec }) => spec.Labels?.[STACK_LABEL] !== stack && !names.has(spec.Name))
    .flatMap(({ spec }) => mountPlaces(view, spec).map(({ place }) => ({ place, by: `service ${spec.Name} mounts` })))
  const claimed = view.list('volume').flatMap((volume) => {
    const by = otherOwner(volume, stack)
    return by ? placesOfRecord(volume).map((place) => ({ place, by: `${by} has its data in` })) : []
  })
  const ofCompose = view
    .list('stack')
    .filter(({ name }) => name !== stack)
    .flatMap(({ name, movedIn }) =>
      (movedIn?.Folders ?? [])
        .flatMap(({ Path, RealPath, IsInVolume }) => (IsInVolume ? [] : [Path, RealPath].flatMap(folderPlaces)))
        .map((place) => ({ place, by: `stack ${name} has its data in` })),
    )
  return [...mounted, ...claimed, ...ofCompose]
}

/** Claims and labels outlast `down`. */
function otherOwner(volume: Volume, stack: string): string | undefined {
  const claim = [...claimsOn(volume), ...(volume.leftBy ?? [])].find((one) => !isClaimOf(stack, one))
  if (claim) return `service ${claim.service}`
  const { Labels } = volume.spec
  const owner = volume.owner ?? Labels[STACK_LABEL] ?? Labels[COMPOSE_PROJECT_LABEL] ?? stack
  return owner === stack ? undefined : `stack ${owner}`
}

function clashText(own: Place, { place, by }: Taken): string {
  if (place.kind === 'volume') return `but ${by} that volume`
  if (place.kind === 'storage') return `but ${by} the same storage`
  return `but ${by} ${own.kind === 'folder' && own.path === place.path ? 'that folder' : `the folder ${place.path}`}`
}

/** Only a service's spec has the options of a volume. So nothing tells the storage of a source that is down from a new one of the copy. */
function unknownStorage(view: StoreView, source: string, spec: ServiceSpec, { place }: MountPlace): string | undefined {
  if (place.kind !== 'storage' || view.servicesOfStack(source).length > 0) return undefined
  const current = view.byName('service', spec.Name ?? '')
  const known = current ? mountPlaces(view, current.spec).filter(({ mount }) => !mount.ReadOnly) : []
  if (known.some((one) => haveFilesInCommon(one.place, place))) return undefined
  const volume = view.list('volume').find((one) => one.storage !== 'plain' && one.spec.Labels[STACK_LABEL] === source)
  return volume && `which may be the storage of ${volume.spec.Name}: that cannot be checked while ${source} is down`
}

function remedy({ mount, place }: MountPlace): string {
  if (mount.Type === 'bind') return 'under the service\'s "volumes", give it a volume or another folder'
  return place.kind === 'volume' && place.name === mount.Source
    ? 'under the top-level "volumes", remove or change the volume\'s "name" and "external"'
    : 'under the top-level "volumes", remove or change the volume\'s "driver_opts"'
}
