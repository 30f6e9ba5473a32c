// Refuses a deployment that would give a service other data than it has. Under Compose the data lies in the folder, so it follows a
// rename. Here it lies in a volume that is named after the path, and the folder is out of date. Pure.

import { join, resolve } from 'node:path/posix'
import { packedMounts } from '../../../api/project-files.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { fileVolume, firstVolumeName, folderVolume, isVolumeInside } from '../../../api/volumes/project-names.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { scopedName } from '../../compose/names.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { isFile, type MountedPath } from './mounted-paths.ts'

/** A project that is about to be deployed, and what the cluster has of it. */
export interface DataChange {
  readonly stack: string
  readonly paths: readonly MountedPath[]
  readonly wanted: readonly ServiceSpec[]
  readonly current: readonly ServiceSpec[]
  readonly volumes: readonly VolumeJson[]
}

/** What a service has at one place. */
interface Place {
  readonly target: string
  readonly kind: 'volume' | 'node' | 'other'
  /** the volume of the first replica, or the path on the node */
  readonly source: string
  readonly isWritten: boolean
  readonly isWhole: boolean
  readonly path?: MountedPath | undefined
}

/** The volumes of one task are last seen in use at about the same time. */
const SAME_TIME_MS = 60_000
/** Nobody misses these when a volume takes their place. Managers' `isSystemPath` asks another thing: whether a path ties a task to its node. */
const PATH_WITHOUT_DATA = /^\/(?:var\/run|run|dev|proc|sys|etc|tmp$)(?:\/|$)|\.sock$/

/**
 * @param given the volumes that the user has agreed to leave
 * @throws {CliError}
 */
export function refuseDataSwitch(change: DataChange, given: readonly string[]): void {
  const { stack, paths, wanted, current } = change
  // A user who sets another kind for a path no longer wants its volume.
  const dropped = paths
    .filter(({ isChosen, kind }) => isChosen && kind !== 'data')
    .flatMap(({ name }) => [folderVolume(name), fileVolume(name)].map((volume) => scopedName(stack, volume)))
  const mayLeave = new Set([...given, ...dropped])
  const faults = wanted.flatMap((spec) => {
    const places = wantedPlaces(change, spec)
    const before = current.find(({ Name }) => Name === spec.Name)
    const switches = before ? switchesOf(before, places) : switchesAfterDown(change, spec.Name ?? '', places)
    return switches
      .filter(([old]) => !mayLeave.has(old.source))
      .map(([old, next]) => switchText(stack, spec.Name ?? '', old, next))
  })
  faults.push(...paths.flatMap((path) => [...splitFolders(stack, path, paths), ...widened(change, path, mayLeave)]))
  if (faults.length > 0) throw new CliError(`${faults.join('\n\n')}\n\nNothing was changed.`)
}

function placesOf({ TaskTemplate }: ServiceSpec): readonly Place[] {
  return (TaskTemplate?.ContainerSpec?.Mounts ?? []).map(
    ({ Type = 'volume', Source = '', Target = '', ReadOnly, VolumeOptions }: MountSpec): Place => ({
      target: resolve('/', Target),
      kind: Type === 'bind' ? 'node' : Type === 'volume' && Source !== '' ? 'volume' : 'other',
      source: firstVolumeName(Source),
      isWritten: !ReadOnly,
      isWhole: !VolumeOptions?.Subpath,
    }),
  )
}

/** With the files that travel, which are no mounts of the spec. */
function wantedPlaces({ stack, paths }: DataChange, spec: ServiceSpec): readonly Place[] {
  const places = new Map(placesOf(spec).map((place) => [place.target, place]))
  for (const path of paths) {
    for (const { mount } of path.uses.filter(({ service }) => scopedName(stack, service) === spec.Name)) {
      const target = resolve('/', mount.target ?? '')
      const files = { target, kind: 'other', source: '', isWritten: false, isWhole: true } as const
      places.set(target, { ...(places.get(target) ?? files), path })
    }
  }
  return [...places.values()]
}

type Switch = readonly [old: Pick<Place, 'kind' | 'source' | 'isWhole'>, next: Place]

function switchesOf(spec: ServiceSpec, places: readonly Place[]): readonly Switch[] {
  const before = placesOf(spec)
  const packed = packedMounts(spec.TaskTemplate?.ContainerSpec ?? {}).map(({ path }) => resolve('/', path))
  const isIn = (list: readonly Place[], { source }: Place): boolean => list.some((one) => one.source === source)
  const isNewTarget = ({ target }: Place): boolean => ![...packed, ...before.map((one) => one.target)].includes(target)
  const added = places.find((place) => holdsData(place) && isNewTarget(place) && !isIn(before, place))
  return before.flatMap((old): readonly Switch[] => {
    // The target may have changed together with the source.
    const next = places.find(({ target }) => target === old.target) ?? (isIn(places, old) ? undefined : added)
    if (!next || next.source === old.source) return []
    if (old.kind === 'volume') return [[old, next]]
    // mounted-paths.ts has judged a path of the nodes that becomes a path of the project.
    return holdsData(old) && next.kind === 'volume' && !next.path && next.target === old.target ? [[old, next]] : []
  })
}

/** Without the service, its targets are unknown. But its slots still claim its volumes, and these know when they were last used. */
function switchesAfterDown({ volumes }: DataChange, service: string, places: readonly Place[]): readonly Switch[] {
  const claimed = volumes.filter(({ Slots, UsedAt }) => UsedAt !== '' && Slots.includes(`${service}.1`))
  const usedMs = (name: string): number =>
    Math.max(...claimed.filter(({ Name }) => Name === name).map(({ UsedAt }) => parseTime(UsedAt)))
  const names = [...new Set(claimed.map(({ Name }) => Name))]
  const lastMs = Math.max(...names.map(usedMs))
  return names.flatMap((name): readonly Switch[] => {
    if (usedMs(name) < lastMs - SAME_TIME_MS || places.some(({ source }) => source === name)) return []
    const next = places.find((place) => holdsData(place) && usedMs(place.source) < usedMs(name))
    const kind = name.startsWith('/') ? 'node' : 'volume'
    if (!next || (kind === 'node' && (next.kind === 'node' || next.path?.isChosen))) return []
    return [[{ kind, source: name, isWhole: true }, next]]
  })
}

function holdsData({ kind, source, isWritten }: Place): boolean {
  return kind === 'volume' || (kind === 'node' && isWritten && !PATH_WITHOUT_DATA.test(source))
}

function switchText(stack: string, service: string, old: Switch[0], next: Place): string {
  const shown = ({ kind, source }: Switch[0]): string =>
    kind === 'volume' ? `the volume ${source}` : `the path ${printable(source)} of its node`
  const from = next.path && next.kind !== 'node' ? printable(next.path.name) : ''
  const other = next.kind === 'other' ? from || 'an empty folder' : `${shown(next)}${from && ` (${from})`}`
  return [
    `service ${service} has its data in ${shown(old)}, but would now get ${other} at ${printable(next.target)}.`,
    'If you did not mean that, check the folder that you are in, its .env, and the mount.',
    ...(old.kind === 'volume' && old.isWhole ? keepingLines(stack, old.source, next) : []),
    leavingLine(old.source),
  ].join('\n')
}

function keepingLines(stack: string, volume: string, { path, kind }: Place): readonly string[] {
  if (!path)
    return kind === 'volume' ? [`To keep the data, mount a volume that is declared with "name: ${volume}".`] : []
  const prefix = scopedName(stack, '')
  // A single file lies in its volume under its old name.
  if (!volume.startsWith(prefix) || isFile(path)) return []
  return [
    'To keep the data under the new path, add to the Compose file:',
    `  x-swarmctl:\n    volumes:\n      ${quote(path.name)}: ${volume.slice(prefix.length)}`,
  ]
}

function leavingLine(source: string): string {
  return `To continue without that data (it is not deleted), run once: ${PROGRAM} up --leave-volume ${printable(source)}`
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
