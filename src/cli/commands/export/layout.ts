// Decides where everything lies in the exported folder. A path of the project keeps its place if it can; all else goes into one further
// folder. Places are relative to the exported folder, so that it can move. Pure.

import { basename, dirname, join, posix } from 'node:path'
import { folderVolume } from '../../../api/volumes/project-names.ts'
import { areNested, isInFolder, pathBelow } from '../../../lib/files/local-path.ts'
import { isFileVolume, localPath, type ProjectMount, type Stored } from './mount-origins.ts'
import type { ReadProject } from './read-project.ts'

export interface PlacedData extends Stored {
  readonly place: string
  /** the one file of the volume that goes to `place`; empty for all of it */
  readonly part: string
  /** the path of this machine for which it stands */
  readonly path: string | undefined
}

export interface PlacedChanges extends Stored {
  /** the mount's path in the container */
  readonly target: string
  readonly place: string
}

export interface PlacedMount extends ProjectMount {
  /** undefined if the folder does not have what it mounts */
  readonly place: string | undefined
}

export interface Layout {
  /** for all that has no place in the project */
  readonly extra: string
  readonly data: readonly PlacedData[]
  /** paths of this machine that the copy of the project's folder does not bring */
  readonly copies: readonly { readonly path: string; readonly place: string }[]
  readonly changes: readonly PlacedChanges[]
  /** paths of this machine that are outdated, or live data of the cluster */
  readonly skipped: readonly string[]
  readonly mounts: readonly PlacedMount[]
  /** the places of the files of secrets and configs, by their paths */
  readonly files: ReadonlyMap<string, string>
}

export function layOut(project: ReadProject, given: readonly ProjectMount[]): Layout {
  const { root, model, exists, isPlain } = project
  const extra = freeName('exported', (name) => exists(join(root, name)))
  const taken = new Set<string>()
  const newPlace = (folder: string, name: string): string => {
    const place = freeName(`${extra}/${folder}/${name}`, (one) => taken.has(one))
    taken.add(place)
    return place
  }
  const mounts = withOutermostFolders(given)
  const data = placedData(project, mounts, newPlace)
  const copies: Layout['copies'][number][] = []
  const copyOf = (path: string): string => {
    const place = newPlace('files', basename(path))
    if (exists(path)) copies.push({ path, place })
    return place
  }
  const shared = new Map<string, string>()
  const placeOfLocal = (path: string): string => {
    const place = placeInData(data, path, (one) => one.path) ?? (isPlain(path) ? pathBelow(root, path) : undefined)
    if (place === undefined && !shared.has(path)) shared.set(path, copyOf(path))
    return place ?? shared.get(path)!
  }
  const placeOf = (mount: ProjectMount): string | undefined => {
    const { origin } = mount
    if (origin.kind === 'host') return placeInData(data, origin.path, ({ name }) => name)
    if (origin.kind === 'local')
      return origin.changes && !isAlone(mount, origin.path, mounts, project)
        ? copyOf(origin.path)
        : placeOfLocal(origin.path)
    if (origin.kind !== 'stored') return undefined
    const { place, part } = data.find((one) => isSame(one, origin))!
    return part ? place : posix.join(place, origin.subpath)
  }
  const placed = mounts.map((mount): PlacedMount => ({ ...mount, place: placeOf(mount) }))
  const files = [...model.secrets.values(), ...model.configs.values()].flatMap(({ file }) =>
    file ? [[file, placeOfLocal(file)] as const] : [],
  )
  const changes = placed.flatMap(({ origin, target, place = '' }) =>
    origin.kind === 'local' && origin.changes ? [{ ...origin.changes, target, place }] : [],
  )
  const skipped = mounts
    .flatMap(({ origin, own }) => (origin.kind === 'stored' && localPath(own, project)) || [])
    .filter((path) => !hasInputs(path, project))
  return { extra, data, copies, changes, skipped: [...new Set(skipped)], mounts: placed, files: new Map(files) }
}

/** `name`, or else `name-2` and so on. */
export function freeName(name: string, isTaken: (name: string) => boolean): string {
  let free = name
  for (let number = 2; isTaken(free); number++) free = `${name}-${number}`
  return free
}

export function isSame(one: Stored, other: Stored): boolean {
  return one.nodeId === other.nodeId && one.name === other.name
}

/** All that the nodes must send, each once. */
export function storedOf({ data, changes }: Layout): readonly Stored[] {
  return [...data, ...changes].filter((one, at, all) => all.findIndex((other) => isSame(one, other)) === at)
}

/** A folder inside another one travels as a part of it, so that both mounts go on sharing its files. */
function withOutermostFolders(mounts: readonly ProjectMount[]): readonly ProjectMount[] {
  const folders = mounts
    .flatMap(({ origin }) => (origin.kind === 'stored' && origin.name.startsWith('/') ? [origin] : []))
    .toSorted((a, b) => a.name.length - b.name.length)
  return mounts.map((mount) => {
    const { origin } = mount
    if (origin.kind !== 'stored') return mount
    const outer = folders.find(({ nodeId, name }) => nodeId === origin.nodeId && isInFolder(name, origin.name))
    if (!outer) return mount
    return { ...mount, origin: { ...origin, name: outer.name, subpath: pathBelow(outer.name, origin.name) ?? '' } }
  })
}

function placedData(
  project: ReadProject,
  mounts: readonly ProjectMount[],
  newPlace: (folder: string, name: string) => string,
): readonly PlacedData[] {
  const uses = mounts.flatMap(({ origin, own }) =>
    origin.kind === 'stored' ? [{ ...origin, path: localPath(own, project) }] : [],
  )
  const data: PlacedData[] = []
  for (const { nodeId, name, subpath } of uses) {
    const stored = { nodeId, name }
    if (data.some((one) => isSame(one, stored))) continue
    const part = isFileVolume(project.stack, name) ? subpath : ''
    const path = uses.find((one) => isSame(one, stored) && one.subpath === part && one.path)?.path
    const overlaps = ({ path: other }: PlacedData): boolean =>
      path !== undefined && other !== undefined && areNested(path, other)
    const keepsPlace = path && project.isPlain(dirname(path)) && !hasInputs(path, project) && !data.some(overlaps)
    const place = keepsPlace
      ? pathBelow(project.root, path)!
      : name.startsWith('/')
        ? newPlace('paths', folderVolume(name.slice(1)).replace(/^dir-/, ''))
        : newPlace('volumes', name)
    data.push({ ...stored, place, part, path })
  }
  return data
}

/** A node's version of such a folder could lack a file that Compose reads, or have an old one. */
function hasInputs(path: string, { root, inputs }: ReadProject): boolean {
  return [root, ...inputs].some((input) => isInFolder(path, input))
}

function placeInData(
  data: readonly PlacedData[],
  path: string,
  folderOf: (one: PlacedData) => string | undefined,
): string | undefined {
  for (const one of data) {
    const folder = folderOf(one)
    const inside = folder === undefined ? undefined : pathBelow(folder, path)
    if (inside !== undefined) return posix.join(one.place, inside)
  }
  return undefined
}

/** In the cluster, a task's changes reach neither another mount nor the files that Compose reads. */
function isAlone(mount: ProjectMount, path: string, mounts: readonly ProjectMount[], project: ReadProject): boolean {
  const overlaps = (other: ProjectMount): boolean => {
    const its = localPath(other.own, project)
    return other !== mount && its !== undefined && areNested(path, its)
  }
  return !mounts.some(overlaps) && !hasInputs(path, project)
}
