// Compares what a service has at its mount points with what a new spec gives it there. Pure.

import { resolve } from 'node:path/posix'
import { printable } from '../../lib/text/escape-units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { MountSpec, ServiceSpec } from '../spec.ts'
import { packedMounts, WRITTEN_BY_LABEL } from '../stacks/project-files.ts'
import type { VolumeJson } from './json.ts'
import { firstVolumeName } from './project-names.ts'

/** What a service has at one place. */
export interface Place {
  readonly target: string
  readonly kind: 'volume' | 'node' | 'other'
  /** the volume of the first replica, or the path on the node */
  readonly source: string
  readonly isWritten: boolean
  readonly isWhole: boolean
  /** under `up`: the path that the file mounts, and whether the user has set its kind */
  readonly path?: { readonly name: string; readonly isChosen: boolean } | undefined
}

/** The volumes of one task are last seen in use at about the same time. */
const SAME_TIME_MS = 60_000
/** Nobody misses these when a volume takes their place. Managers' `isSystemPath` asks another thing: whether a path ties a task to its node. */
const PATH_WITHOUT_DATA = /^\/(?:var\/run|run|dev|proc|sys|etc|tmp$)(?:\/|$)|\.sock$/

export function placesOf({ TaskTemplate }: ServiceSpec): readonly Omit<Place, 'path'>[] {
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

/** The data that a service loses, and what takes its place. */
export type Switch<P extends Place = Place> = readonly [old: Pick<Place, 'kind' | 'source' | 'isWhole'>, next: P]

/** @param folders the paths of nodes that hold a project's data, and so count like its volumes */
export function switchesOf<P extends Place>(
  spec: ServiceSpec,
  places: readonly P[],
  folders: readonly string[] = [],
): readonly Switch<P>[] {
  const before = placesOf(spec)
  const packed = packedMounts(spec.TaskTemplate?.ContainerSpec ?? {}).map(({ path }) => resolve('/', path))
  const isIn = (list: readonly Place[], { source }: Place): boolean => list.some((one) => one.source === source)
  const isNewTarget = ({ target }: Place): boolean => ![...packed, ...before.map((one) => one.target)].includes(target)
  const added = places.find((place) => holdsData(place) && isNewTarget(place) && !isIn(before, place))
  return before.flatMap((old): readonly Switch<P>[] => {
    // The target may have changed together with the source.
    const next = places.find(({ target }) => target === old.target) ?? (isIn(places, old) ? undefined : added)
    if (!next || next.source === old.source) return []
    if (old.kind === 'volume' || folders.includes(old.source)) return [[old, next]]
    // `up` has already judged a path of the nodes that becomes a path of the project.
    const isUnjudged = next.kind === 'node' || !next.path
    return holdsData(old) && holdsData(next) && isUnjudged && next.target === old.target ? [[old, next]] : []
  })
}

/** Without the service, its targets are unknown. But its slots still claim its volumes, and these know when they were last used. */
export function switchesAfterDown<P extends Place>(
  volumes: readonly VolumeJson[],
  service: string,
  places: readonly P[],
  folders: readonly string[] = [],
): readonly Switch<P>[] {
  // No spec lists the volume of written files.
  const claimed = volumes.filter(
    ({ Labels, Slots, UsedAt }) => UsedAt !== '' && !Labels[WRITTEN_BY_LABEL] && Slots.includes(`${service}.1`),
  )
  const usedMs = (name: string): number =>
    Math.max(...claimed.filter(({ Name }) => Name === name).map(({ UsedAt }) => parseTime(UsedAt)))
  const names = [...new Set(claimed.map(({ Name }) => Name))]
  const lastMs = Math.max(...names.map(usedMs))
  return names.flatMap((name): readonly Switch<P>[] => {
    if (usedMs(name) < lastMs - SAME_TIME_MS || places.some(({ source }) => source === name)) return []
    const next = places.find((place) => holdsData(place) && usedMs(place.source) < usedMs(name))
    const kind = name.startsWith('/') ? 'node' : 'volume'
    const isOfNodes = kind === 'node' && !folders.includes(name)
    if (!next || (isOfNodes && next.path?.isChosen)) return []
    return [[{ kind, source: name, isWhole: true }, next]]
  })
}

function holdsData({ kind, source, isWritten }: Place): boolean {
  return kind === 'volume' || (kind === 'node' && isWritten && !PATH_WITHOUT_DATA.test(source))
}

export function switchSentence(service: string, [old, next]: Switch, verb: 'would now get' | 'now gets'): string {
  const shown = ({ kind, source }: Switch[0]): string =>
    kind === 'volume' ? `the volume ${source}` : `the path ${printable(source)} of its node`
  const from = next.path && next.kind !== 'node' ? printable(next.path.name) : ''
  const other = next.kind === 'other' ? from || 'an empty folder' : `${shown(next)}${from && ` (${from})`}`
  return `service ${service} has its data in ${shown(old)}, but ${verb} ${other} at ${printable(next.target)}.`
}

export function namingLine(volume: string): string {
  return `To keep the data, mount a volume that is declared with "name: ${volume}".`
}

export function leavingLine(source: string): string {
  return `To continue without that data (it is not deleted), run once: swarmctl up --leave-volume ${printable(source)}`
}
