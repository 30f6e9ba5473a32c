// Decides where each data path of a project lies, in Compose's folder or in a volume, and which must be carried to the other. Pure.

import { dirname } from 'node:path'
import { fileVolume, folderVolume } from '../../../api/volumes/project-names.ts'
import type { ChosenKind } from '../../compose/compose-keys.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { type FolderPlace, mountedPlace, overlappingPlace } from './compose-folders.ts'
import {
  type DataPlace,
  type Deployed,
  hasContents,
  isFile,
  isInside,
  type MountedPath,
  type PathUse,
  type PathVolume,
  type Project,
  pathOf,
  type Source,
  shownPath,
} from './project-paths.ts'

interface Placing {
  readonly model: ComposeModel
  readonly project: Project
  readonly deployed: Deployed
  readonly chosen: ReadonlyMap<string, ChosenKind>
  readonly named: ReadonlyMap<string, string>
}

/** Data stays where it is: in the cluster, or else in Compose's folder. Other data gets a volume. */
export function withPlaces(
  paths: readonly MountedPath[],
  { model, project, deployed, chosen, named }: Placing,
): readonly MountedPath[] {
  const all = new Map(paths.filter(({ kind }) => kind === 'data').map(({ path, name }) => [path, name]))
  const staying = new Map<string, FolderPlace>(
    deployed.folders.flatMap((one) => (one.IsInVolume ? [] : [[pathOf(one.Name, project), one]])),
  )
  const known = paths.map((one): MountedPath => {
    if (one.kind !== 'data') return one
    const recorded = deployed.folders.find(({ Name }) => Name === one.name)
    const volume = volumeOf(one, { data: all, named }, project, deployed)
    const dataIn = staying.has(one.path) ? 'folder' : volume.isNew ? undefined : 'volume'
    // Data goes along with the folder around it, unless it has a volume of its own.
    const mayFollow = dataIn === 'folder' || (dataIn === 'volume' && volume.folder !== one.path)
    const leader = one.isChosen
      ? one
      : paths.findLast(
          (outer) => mayFollow && outer.isChosen && outer.kind === 'data' && isInside(outer.path, one.path),
        )
    const chosenPlace = leader && (chosen.get(leader.path) === 'folder' && !deployed.copy ? 'folder' : 'volume')
    return {
      ...one,
      dataIn,
      chosenPlace,
      ofCompose: recorded ?? mountedPlace(deployed.composeMounts, one, hasContents(one)),
    }
  })
  // A global service has a volume or folder on each node, so it would find the data on one of them only.
  const isGlobal = ({ service }: PathUse): boolean =>
    model.services.get(service)?.deploy?.mode?.startsWith('global') === true
  const wanted = (one: MountedPath): DataPlace | undefined =>
    one.chosenPlace ??
    one.dataIn ??
    (one.uses.some(isGlobal) || deployed.folders.some(({ Name }) => Name === one.name) ? 'volume' : undefined)
  const mayStay = (one: MountedPath): boolean =>
    one.kind === 'data' &&
    (wanted(one) ?? known.findLast((outer) => isInside(outer.path, one.path) && wanted(outer))?.chosenPlace) !==
      'volume'
  for (const one of known) {
    if (one.ofCompose && mayStay(one)) staying.set(one.path, one.ofCompose)
    else staying.delete(one.path)
  }
  const inFolders = known.map((one): MountedPath => {
    const folder = mayStay(one) ? (staying.get(one.path) ?? overlappingPlace(staying, one.path)) : undefined
    return folder ? { ...one, folder } : one
  })
  const data = new Map(
    inFolders.flatMap(({ kind, folder, path, name }) => (kind === 'data' && !folder ? [[path, name]] : [])),
  )
  return inFolders.map((one) => {
    const volume = volumeOf(
      one,
      { data: data.has(one.path) ? data : new Map([...all, [one.path, one.name]]), named },
      project,
      deployed,
    )
    const placed = data.has(one.path) ? { ...one, volume } : one
    const to = carriedTo(placed, deployed)
    return to ? { ...placed, carry: { to, volume: volume.name, folder: volume.folder } } : placed
  })
}

/** A path that says `data` at the move is carried too, so that its folder does not stay behind as a stale copy. */
function carriedTo(
  { name, volume, folder, dataIn, chosenPlace, ofCompose }: MountedPath,
  { folders }: Deployed,
): DataPlace | undefined {
  const wasInVolume = folders.some(({ Name, IsInVolume }) => Name === name && IsInVolume)
  if (folder) return dataIn === 'volume' || wasInVolume ? 'folder' : undefined
  const movesIn = !dataIn && !wasInVolume && chosenPlace === 'volume' && ofCompose !== undefined
  return volume && (dataIn === 'folder' || movesIn) ? 'volume' : undefined
}

/**
 * Data stays in the volume that it is in: the path's own, or that of the nearest folder around it. New data goes into the volume of the
 * outermost data folder, so that both mounts show the same files.
 * `data` has the names of all paths that are data, and `named` the volumes that the user has chosen.
 */
export function volumeOf(
  source: Omit<Source, 'isLocal'>,
  { data, named }: Readonly<Record<'data' | 'named', ReadonlyMap<string, string>>>,
  project: Project,
  deployed: Deployed,
): PathVolume {
  const { path, name } = source
  const around = [{ name: ownVolume(source), folder: path }]
  for (let folder = dirname(path); folder !== dirname(folder); folder = dirname(folder))
    around.push({ name: folderVolume(data.get(folder) ?? shownPath(folder, project, name.startsWith('~'))), folder })
  const volumes = around.map(({ name: usual, folder }): PathVolume => {
    const volume = named.get(folder) ?? usual
    return { name: volume, folder, isNew: !deployed.hasVolume(volume), isNamed: named.has(folder) }
  })
  return volumes.find(({ isNew, isNamed }) => isNamed || !isNew) ?? volumes.findLast(({ folder }) => data.has(folder))!
}

export function ownVolume(source: Omit<Source, 'isLocal'>): string {
  return isFile(source) ? fileVolume(source.name) : folderVolume(source.name)
}
