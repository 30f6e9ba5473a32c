// Finds the data of a project that is no longer where Docker Compose had it, so that Compose would start on outdated data or none. Pure.

import { posix } from 'node:path'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { WrittenFilesJson } from '../../../api/mounts/written-files.ts'
import { writerOf } from '../../../api/mounts/written-volume.ts'
import type { Volume } from '../../../api/objects.ts'
import type { DepartedData } from '../../../api/projects/compose-guard.ts'
import type { MovedIn } from '../../../api/rbac/moved-in.ts'
import { FILLED_FROM_LABEL } from '../../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { fileVolume, folderVolume, isAnonymousName } from '../../../api/volumes/project-names.ts'
import { isClaimOf } from '../../../api/volumes/record.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeName, nodeReference } from '../../volumes/records/volume-texts.ts'
import { isKept } from '../../volumes/records/volume-users.ts'

/** A volume's name or a path, on the node where Compose had it. */
interface Place {
  readonly nodeId: string
  readonly name: string
  /** Compose's node was removed, and `nodeId` may or may not be the same machine. */
  readonly isGuess?: true
}

export interface Departure {
  readonly data: DepartedData
  /** for an anonymous volume, its copy. If nothing has changed there, Compose still has the data. */
  readonly copy?: Volume
}

/** @param files what the nodes have found in the stack's volumes of written files */
export function departedData(
  view: StoreView,
  stack: string,
  movedIn: MovedIn,
  files: WrittenFilesJson,
): readonly Departure[] {
  const { Folders = [] } = movedIn
  const places = placesOf(view, movedIn)
  const volumes = view.list('volume').filter((volume) => !isKept(volume))
  const ofStack = volumes.filter((volume) => isOfStack(stack, volume))
  const departure = (place: Place): Departure | undefined => {
    const { name } = place
    if (isAnonymousName(name)) {
      const copy = ofStack.find(({ source }) => source?.Path === name)
      const { IsHomeActive: _active, ...home } = homeOf(view, place)
      return copy && { copy, data: { Kind: 'copied', Name: name, From: lastingReference(view, copy), ...home } }
    }
    // The cluster knows the place of every folder since it has this record. Before, each went into a volume.
    const folder = Folders.find(({ Path }) => Path === name)
    const inVolume = folder ? folder.IsInVolume && folder.Name : isFolder(name) && filledPath(stack, name, ofStack)
    if (inVolume) return { data: { Kind: 'in volume', Name: inVolume, ...homeOf(view, place) } }
    const namesakes = volumes.filter(({ spec }) => (isFolder(spec.Name) ? pathOfFolder(spec.Name) : spec.Name) === name)
    const moved = movedRecord(stack, place, namesakes, places)
    return moved && { data: movedData(view, place, moved) }
  }
  // A volume cannot move without the folders of its replica, which take it along.
  const found = places
    .toSorted((a, b) => Number(isFolder(b.name)) - Number(isFolder(a.name)))
    .flatMap((place) => departure(place) ?? [])
  const written = writtenData(view, ofStack, files).map((data) => ({ data }))
  return [...new Map([...found, ...written].map((one) => [JSON.stringify(one.data), one])).values()]
}

/** A machine that joins again gets a new id, so a place on a removed node may be on any node that has the guard. */
function placesOf(view: StoreView, { Guards = [], Folders = [] }: MovedIn): readonly Place[] {
  const all = [
    ...Guards.flatMap(({ NodeID, Mounts }) => Mounts.map((name) => ({ nodeId: NodeID, name }))),
    ...Folders.map(({ NodeID, Path }) => ({ nodeId: NodeID, name: Path })),
  ]
  const present = all.filter(({ nodeId }) => view.get('node', nodeId))
  const guarded = Guards.filter(({ NodeID }) => view.get('node', NodeID))
  const removed = all.filter(({ name }) => !present.some((one) => one.name === name))
  return [
    ...present,
    ...removed.flatMap(({ name }) => guarded.map(({ NodeID }) => ({ nodeId: NodeID, name, isGuess: true }) as const)),
  ]
}

function isOfStack(stack: string, { spec, slots }: Volume): boolean {
  const label = spec.Labels[STACK_LABEL]
  return label === undefined ? slots.some((claim) => isClaimOf(stack, claim)) : label === stack
}

/** A changed mode or owner does not count, because the nodes list no such file. A volume whose node has not answered does. */
function writtenData(
  view: StoreView,
  volumes: readonly Volume[],
  { Files, SilentNodes }: WrittenFilesJson,
): readonly DepartedData[] {
  const pathsByService = new Map<string, readonly string[]>()
  for (const { spec, nodeId, keptTargets } of volumes) {
    const writer = writerOf(spec.Name)
    if (!writer || keptTargets?.length === 0) continue
    const own = Files.filter(({ Volume, Target }) => Volume === spec.Name && (keptTargets?.includes(Target) ?? true))
    // A removed node is not asked, but a backup may have its files.
    const isUnknown = !view.get('node', nodeId) || SilentNodes.includes(nodeName(view, nodeId))
    if (own.length === 0 && !isUnknown) continue
    const paths = own.map(({ Target, Path }) => posix.join(Target, Path))
    pathsByService.set(writer.serviceName, [...(pathsByService.get(writer.serviceName) ?? []), ...paths])
  }
  return [...pathsByService].map(([Name, paths]) => ({ Kind: 'written', Name, Paths: [...new Set(paths)].sort() }))
}

/** The project's name for the folder at `path`, if it has a volume. `up` may have run in another checkout than Compose. */
function filledPath(stack: string, path: string, volumes: readonly Volume[]): string | undefined {
  const names = [...path.matchAll(/\//g)].map(({ index }) => `.${path.slice(index)}`)
  const hasVolume = (name: string): boolean =>
    volumes.some(({ spec }) => [folderVolume, fileVolume].some((named) => spec.Name === `${stack}_${named(name)}`))
  const filled = volumes.find(({ source }) => source?.Path === path)
  return names.find(hasVolume) ?? (filled && (filled.spec.Labels[FILLED_FROM_LABEL] ?? path))
}

/** A record moves with its data. A volume of the same name may also be other data, as on the second node of a global service. */
function movedRecord(
  stack: string,
  { nodeId, name }: Place,
  namesakes: readonly Volume[],
  places: readonly Place[],
): Volume | undefined {
  const isClaimed = ({ slots }: Volume): boolean => slots.some((slot) => isClaimOf(stack, slot))
  const here = namesakes.find((one) => one.nodeId === nodeId)
  if (here?.move && here.move.toNodeId !== nodeId) return here
  if (here && isClaimed(here)) return undefined
  const isAtHome = (one: Volume): boolean => places.some((place) => place.nodeId === one.nodeId && place.name === name)
  const others = namesakes.filter((one) => !isAtHome(one))
  return others.find(isClaimed) ?? (here || isFolder(name) ? undefined : others[0])
}

function movedData(view: StoreView, place: Place, volume: Volume): DepartedData {
  const { nodeId, name } = place
  return {
    Kind: 'moved',
    Name: name,
    Node: nodeName(view, volume.nodeId === nodeId ? (volume.move?.toNodeId ?? '') : volume.nodeId),
    From: lastingReference(view, volume),
    ...homeOf(view, place),
  }
}

function homeOf(
  view: StoreView,
  { nodeId, isGuess }: Place,
): { readonly Home?: string; readonly IsHomeActive?: boolean } {
  if (isGuess) return {}
  const { Availability = 'active' } = view.get('node', nodeId)?.spec ?? {}
  return { Home: nodeReference(view, nodeId), IsHomeActive: Availability === 'active' }
}

/** Unlike `node/name`, it still selects the volume after an earlier command has moved that along with other data. */
function lastingReference(view: StoreView, { id, spec }: Volume): string {
  return view.volumesNamed(spec.Name).length === 1 ? spec.Name : id
}
