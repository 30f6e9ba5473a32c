// Finds for each volume and folder of a copy the one that has the same place in its source. Pure.

import { isWithin, overlaps } from '../../../api/mounts/bind-sources.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import { writtenVolumeMount } from '../../../api/mounts/written-volume.ts'
import type { Service } from '../../../api/objects.ts'
import { fileVolume, folderVolume } from '../../../api/volumes/project-names.ts'
import { CodedError } from '../../../lib/errors.ts'
import type { StoreView } from '../../store/types.ts'
import { composeFolders } from '../../tasks/compose-folders.ts'
import { isGlobal, serviceKind } from '../../tasks/service-settings.ts'
import { newest } from '../../tasks/slots.ts'
import { type DataPlace, placesOf, slotsOf } from './data-places.ts'

export interface StackNames {
  readonly stack: string
  readonly source: string
}

/** The source's data at a place. */
export interface Origin extends Pick<DataPlace, 'name' | 'subpath' | 'isCopyable'> {
  /** empty if no node is known to have it */
  readonly nodeId: string
}

/** One volume or folder of the copy, with the places at which it is mounted. */
export interface Pair {
  readonly places: readonly [DataPlace, ...DataPlace[]]
  readonly origin: Origin
}

export interface Pairing {
  readonly pairs: readonly Pair[]
  /** the copy's places that get nothing, one for each name */
  readonly empty: readonly (DataPlace & { readonly reason: string })[]
  /** the source's places with data that no pair takes, one for each name */
  readonly left: readonly DataPlace[]
}

/**
 * @param services those that the copy is about to get
 * @param lackOf why the origin has nothing to copy; empty if it has
 * @throws {CodedError} CONFLICT if the two stacks divide their data differently
 */
export function pairPlaces(
  view: StoreView,
  names: StackNames,
  services: readonly Service[],
  lackOf: (origin: Origin, place: DataPlace) => string,
): Pairing {
  const pairs: Pair[] = []
  const empty: Pairing['empty'][number][] = []
  const wanted = services
    .flatMap((service) =>
      slotsOf(service).flatMap((slot) => placesOf(withNotedVolumes(view, names, service, slot), slot)),
    )
    .filter(({ name, writes }) => writes || !isFolder(name))
  // A whole volume comes before its parts, and a folder before those in it.
  const depthOf = ({ name, subpath }: DataPlace): number => name.split('/').length + subpath.length
  for (const place of wanted.sort((a, b) => depthOf(a) - depthOf(b))) {
    const origin = originOf(view, names, place)
    // The copy only reads what the source has. A writer is refused elsewhere.
    if (origin?.name === place.name) continue
    const reason = obstacleOf(names, place, origin) || lackOf(origin!, place)
    if (reason) empty.push({ ...place, reason })
    else addTo(pairs, place, origin!)
  }
  const isFilled = ({ name }: DataPlace): boolean => pairs.some(({ places }) => isWithin(name, places[0].name))
  const isTaken = ({ name }: DataPlace): boolean =>
    pairs.some(({ origin }) => isWithin(name, origin.name)) ||
    empty.some((one) => originOf(view, names, one)?.name === name)
  const ofSource = view.servicesOfStack(names.source).flatMap((service) => placesOf(service, 1))
  return {
    pairs,
    empty: firstOfEach(empty.filter((place) => !isFilled(place))),
    left: firstOfEach(ofSource.filter((place) => place.writes && !isTaken(place))),
  }
}

/** The service's name without its stack's. */
export function keyOf(stack: string, { spec: { Name = '' } }: Service): string {
  return Name.startsWith(`${stack}_`) ? Name.slice(stack.length + 1) : Name
}

function partnerName({ stack, source }: StackNames, service: Service): string {
  return `${source}_${keyOf(stack, service)}`
}

/** A new service finds such volumes by their records, as if it had been removed and deployed again. */
function withNotedVolumes(view: StoreView, names: StackNames, service: Service, slot: number): Service {
  const { databaseVolumes, writtenSlots } = view.byName('service', partnerName(names, service)) ?? {}
  if (!writtenSlots?.includes(slot)) return { ...service, databaseVolumes }
  // A planned spec does not refer to its packs yet, so nothing in it says that it keeps written files.
  const { Name: serviceName = '', Labels, TaskTemplate: { ContainerSpec: container, ...template } = {} } = service.spec
  const Mounts = [...(container?.Mounts ?? []), writtenVolumeMount({ serviceName, slot }, Labels)]
  const TaskTemplate = { ...template, ContainerSpec: { ...container, Mounts } }
  return { ...service, databaseVolumes, spec: { ...service.spec, TaskTemplate } }
}

function originOf(view: StoreView, names: StackNames, place: DataPlace): Origin | undefined {
  const { slot, target } = place
  const serviceName = partnerName(names, place.service)
  const partner = view.servicesOfStack(names.source).find(({ spec }) => spec.Name === serviceName)
  const found = partner ? placesOf(partner, slot).find((one) => one.target === target) : ofRemoved(view, names, place)
  if (!found) return undefined
  const { name, subpath, isCopyable } = found
  const claimed = view.volumesOfSlot(serviceName, slot).find(({ spec }) => overlaps(spec.Name, name))
  const hasSlots = partner && serviceKind(partner.spec) === 'replicated'
  const tasks = partner ? (hasSlots ? view.tasksOfSlot(partner.id, slot) : view.tasksOfService(partner.id)) : []
  const [only, other] = slot === 1 ? view.volumesNamed(name) : []
  const holder = claimed ?? newest(tasks.filter(({ status }) => status.container)) ?? (other ? undefined : only)
  return { name, subpath, isCopyable, nodeId: holder?.nodeId ?? '' }
}

/** Without the source's service, a claim tells where a volume was mounted. Otherwise the copy's volume is named like the source's data. */
function ofRemoved(view: StoreView, names: StackNames, place: DataPlace): DataPlace | undefined {
  const serviceName = partnerName(names, place.service)
  const claimed = view
    .volumesOfSlot(serviceName, place.slot)
    .find(({ slots }) => slots.some(({ service, target }) => service === serviceName && target === place.target))
  if (claimed) return { ...place, name: claimed.spec.Name, isCopyable: claimed.storage === 'plain' }
  const kept = composeFolders(view, names.source).find(
    ({ Name, IsFile }) => place.name === `${names.stack}_${IsFile ? fileVolume(Name) : folderVolume(Name)}`,
  )
  if (kept) return { ...place, name: kept.Path, ...(kept.IsFile && { subpath: '' }) }
  const isScoped = place.name.startsWith(`${names.stack}_`)
  return isScoped ? { ...place, name: names.source + place.name.slice(names.stack.length) } : undefined
}

function obstacleOf({ source }: StackNames, place: DataPlace, origin: Origin | undefined): string {
  if (!origin) return `${source} has no data at that place`
  if (isGlobal(place.service.spec)) return 'a global service has other data on each node'
  if (!place.isCopyable) return 'it has a driver or options'
  return origin.isCopyable ? '' : `${origin.name} has a driver or options`
}

function addTo(pairs: Pair[], place: DataPlace, origin: Origin): void {
  const inside = ({ name, subpath }: Pick<DataPlace, 'name' | 'subpath'>): string =>
    subpath ? `${name}/${subpath}` : name
  const relatives = pairs.filter(({ places }) => isWithin(place.name, places[0].name))
  const at = pairs.findIndex(
    (pair) =>
      relatives.includes(pair) &&
      pair.origin.nodeId === origin.nodeId &&
      (isSame(pair, place, origin) ||
        inside(origin) === pair.origin.name + inside(place).slice(pair.places[0].name.length)),
  )
  if (at >= 0) pairs[at] = { ...pairs[at]!, places: [...pairs[at]!.places, place] }
  else if (relatives.every((pair) => isSame(pair, place, origin)) && fitsAlone(place, origin))
    pairs.push({ places: [place], origin })
  else {
    const mount = `${place.target} of ${place.service.spec.Name}`
    throw new CodedError(
      'CONFLICT',
      `cannot fill ${inside(place)} from ${inside(origin)}, because the two stacks divide their data differently: mount ${mount} as the source does`,
    )
  }
}

/** Replicas on several nodes may each have a volume of one name. */
function isSame({ places, origin: known }: Pair, place: DataPlace, origin: Origin): boolean {
  return places[0].name === place.name && known.name === origin.name
}

/** A project keeps a single file in a volume, under the file's name. Only the node knows whether the origin is such a file. */
function fitsAlone({ name, subpath }: DataPlace, origin: Origin): boolean {
  return subpath === origin.subpath || (isFolder(origin.name) && !isFolder(name) && !subpath.includes('/'))
}

function firstOfEach<P extends DataPlace>(places: readonly P[]): readonly P[] {
  return places.filter(({ name }, at) => places.findIndex((other) => other.name === name) === at)
}
