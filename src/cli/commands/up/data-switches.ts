// Refuses a deployment that would give a service other data than it has. Under Compose the data lies in the folder, so it follows a
// rename. Here it lies in a volume that is named after the path, and the folder is out of date.

import { join, resolve } from 'node:path/posix'
import type { MovedIn } from '../../../api/rbac/moved-in.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import {
  leavingLine,
  namingLine,
  type Place,
  placesOf,
  type Switch,
  switchesAfterDown,
  switchesOf,
  switchSentence,
} from '../../../api/volumes/data-places.ts'
import type { PathContentsJson, VolumeJson } from '../../../api/volumes/json.ts'
import { fileVolume, folderVolume, isVolumeInside } from '../../../api/volumes/project-names.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import { refuseAll } from '../../line/cli-error.ts'
import { isFile, type MountedPath } from './project-paths.ts'

/** A project that is about to be deployed, and what the cluster has of it. */
export interface DataChange {
  readonly stack: string
  readonly paths: readonly MountedPath[]
  readonly wanted: readonly ServiceSpec[]
  readonly current: readonly ServiceSpec[]
  readonly volumes: readonly VolumeJson[]
}

interface ProjectPlace extends Place {
  readonly path?: MountedPath | undefined
}

/**
 * @param given the volumes that the user has agreed to leave
 * @param contentsOf says what the nodes have at these paths
 * @throws {CliError}
 */
export async function refuseDataSwitch(
  change: DataChange,
  given: readonly string[],
  { Folders = [] }: MovedIn,
  contentsOf: (paths: readonly string[]) => Promise<readonly PathContentsJson[]>,
): Promise<void> {
  const { stack, paths, wanted, current } = change
  // A user who sets another kind for a path no longer wants its volume.
  const dropped = paths
    .filter(({ isChosen, volume }) => isChosen && !volume)
    .flatMap(({ name }) => [folderVolume(name), fileVolume(name)].map((volume) => scopedName(stack, volume)))
  const folders = Folders.filter(({ Name }) => !paths.some(({ name, isChosen }) => name === Name && isChosen)).map(
    ({ Path }) => Path,
  )
  const mayLeave = new Set([...given, ...dropped])
  const all = wanted.flatMap((spec) => {
    const places = wantedPlaces(change, spec)
    const before = current.find(({ Name }) => Name === spec.Name)
    const switches = before
      ? switchesOf(before, places, folders)
      : switchesAfterDown(change.volumes, spec.Name ?? '', places, folders)
    return switches
      .filter(([old]) => !mayLeave.has(old.source))
      .map(([old, next]) => {
        const isOfNodes = old.kind === 'node' && next.kind === 'node' && !folders.includes(old.source)
        return { service: spec.Name ?? '', old, next, isOfNodes }
      })
  })
  // The user can move or copy the files of a node, and then only has to name their new path.
  const found = await contentsOf(
    all.flatMap(({ old, next, isOfNodes }) => (isOfNodes ? [old.source, next.source] : [])),
  )
  const hasFiles = ({ source }: Switch[0]): boolean => found.some((one) => one.Path === source && one.SizeBytes !== 0)
  const faults = all.flatMap(({ service, old, next, isOfNodes }) => {
    if (!isOfNodes) return switchText(service, old, next, keptVolumeLines(stack, old, next))
    const advice = `No node has files in ${printable(next.source)}. To keep the data, stop the service, and move its files there.`
    return hasFiles(old) && !hasFiles(next) ? switchText(service, old, next, [advice]) : []
  })
  faults.push(...paths.flatMap((path) => [...splitFolders(stack, path, paths), ...widened(change, path, mayLeave)]))
  refuseAll(faults)
}

/** With the files that travel, which are no mounts of the spec. */
function wantedPlaces({ stack, paths }: DataChange, spec: ServiceSpec): readonly ProjectPlace[] {
  const places = new Map<string, ProjectPlace>(placesOf(spec).map((place) => [place.target, place]))
  for (const path of paths) {
    for (const { mount } of path.uses.filter(({ service }) => scopedName(stack, service) === spec.Name)) {
      const target = resolve('/', mount.target ?? '')
      const files = { target, kind: 'other', source: '', isWritten: false, isWhole: true } as const
      places.set(target, { ...(places.get(target) ?? files), path })
    }
  }
  return [...places.values()]
}

function switchText(service: string, old: Switch[0], next: ProjectPlace, keeping: readonly string[]): string {
  return [
    switchSentence(service, [old, next], 'would now get'),
    'If you did not mean that, check the folder that you are in, its .env, and the mount.',
    ...keeping,
    leavingLine(old.source),
  ].join('\n')
}

function keptVolumeLines(stack: string, old: Switch[0], { path, kind }: ProjectPlace): readonly string[] {
  if (old.kind !== 'volume' || !old.isWhole) return []
  if (path) return keepingLines(stack, old.source, path)
  return kind === 'volume' ? [namingLine(old.source)] : []
}

/** How to give the volume to this path. */
export function keepingLines(stack: string, volume: string, path: MountedPath): readonly string[] {
  const prefix = scopedName(stack, '')
  // A single file lies in its volume under its old name.
  if (!volume.startsWith(prefix) || isFile(path)) return []
  return [
    'To keep the data under the new path, add to the Compose file:',
    `  x-swarmctl:\n    volumes:\n      ${quote(path.name)}: ${volume.slice(prefix.length)}`,
  ]
}

/** A folder shows an old copy of the data inside it that has a volume of its own, unless the service mounts that volume over the copy. */
function splitFolders(stack: string, outer: MountedPath, paths: readonly MountedPath[]): readonly string[] {
  if (outer.kind !== 'data') return []
  return paths.flatMap(({ path, name, volume, uses }) => {
    const inside = pathBelow(outer.path, path)
    if (volume?.folder !== path || volume.name === outer.volume?.name || !inside) return []
    return outer.uses.flatMap(({ service, mount }) => {
      const target = join('/', mount.target ?? '', inside)
      if (uses.some((use) => use.service === service && resolve('/', use.mount.target ?? '') === target)) return []
      const line = quote(`${name}:${target}${mount.read_only ? ':ro' : ''}`)
      return `service ${scopedName(stack, service)} would see an old copy of ${printable(name)} in ${printable(outer.name)}, because the data is in the volume ${scopedName(stack, volume.name)}.\nGive the service the mount ${line}, instead of or in addition to its mount of ${printable(outer.name)}.`
    })
  })
}

/** The same for a new volume, or a folder that travels, around data that the selected services do not mount. */
function widened(change: DataChange, outer: MountedPath, mayLeave: ReadonlySet<string>): readonly string[] {
  const { stack, wanted, volumes } = change
  const { path, name, kind, volume, isChosen } = outer
  const isCopied = volume ? volume.isNew && volume.folder === path : kind === 'files' && !isChosen
  if (!isCopied || isFile(outer)) return []
  const mounted = new Set(wanted.flatMap(placesOf).map(({ source }) => source))
  const prefix = scopedName(stack, '')
  const names = new Set(volumes.filter(({ State }) => State !== 'kept').map(({ Name }) => Name))
  return [...names]
    .filter((one) => one.startsWith(prefix) && isVolumeInside(name, one.slice(prefix.length)))
    .filter((one) => !mounted.has(one) && !mayLeave.has(one))
    .map((one) =>
      [
        `${printable(name)} would lack the data of the volume ${one}, which belongs to a path inside it.`,
        'To keep the data, mount that path too.',
        volume ? leavingLine(one) : `To send the folder as it is here, set it to files in x-swarmctl.mounts.`,
      ].join('\n'),
    )
}
