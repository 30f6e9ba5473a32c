// Shows what each mounted path of a project counts as, why, and where its data is.

import type { PathContentsJson, VolumeJson } from '../../../api/volumes/json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { scopedName } from '../../compose/names.ts'
import { PROGRAM } from '../../line/program.ts'
import { alignColumns, LISTING } from '../../output/table.ts'
import type { DataChange } from './data-switches.ts'
import type { FolderState } from './folder-state.ts'
import { hasContents, type MountedPath, type PathUse } from './mounted-paths.ts'
import { subpathOf } from './project-volumes.ts'
import { sizeText } from './take-over.ts'

export interface MountedData {
  /** the volumes that this deployment fills */
  readonly fills: readonly { readonly volume: string; readonly node: string }[]
  /** by absolute path */
  readonly states: ReadonlyMap<string, FolderState>
  readonly volumes: readonly VolumeJson[]
  readonly contents: readonly PathContentsJson[]
}

const NAMED_NODES = 3

export function mountsText(stack: string, paths: readonly MountedPath[], data: MountedData): string {
  if (paths.length === 0) return ''
  const rows = paths.map((path) => [printable(path.name), path.kind, path.reason, effect(stack, path, data)])
  const lines = [['PATH', 'COUNTS AS', 'BECAUSE', 'ON THE CLUSTER'], ...rows].map((row) => row.join('\t'))
  return `${alignColumns(lines.join('\n'), LISTING)}\nTo change one, set x-swarmctl.mounts.PATH to files, data or node in the Compose file.\n\n`
}

/** Warns that these folders get no more writes, because users may back them up. Printed only once, when their volumes are new. */
export function frozenText({ stack, paths, wanted }: DataChange): string {
  const writes = ({ service, mount }: PathUse): boolean =>
    !mount.read_only && wanted.some(({ Name }) => Name === scopedName(stack, service))
  const names = paths
    .filter(({ volume, uses }) => volume?.isNew && uses.some(writes))
    .map(({ name }) => printable(name))
  if (names.length === 0) return ''
  return `These paths get no more writes, because their data is in volumes from now on: ${names.join(', ')}\nA backup or script that reads them must take the volume instead: ${PROGRAM} volume backup -o FILE VOLUME\n\n`
}

function effect(stack: string, path: MountedPath, { fills, states, volumes, contents }: MountedData): string {
  const { kind, found, uses, volume } = path
  if (kind === 'node')
    return `the path on the node of each task${placesText(contents.filter(({ Path }) => Path === path.path))}`
  if (!volume) {
    if (found === 'nothing') return 'an empty folder'
    const isWritable = uses.some(({ mount }) => !mount.read_only)
    return `travels with the release${isWritable ? '; what a task writes ends with it' : ''}`
  }
  const name = scopedName(stack, volume.name)
  const startsEmpty = volume.isNew && !hasContents(path)
  if (volume.folder !== path.path)
    return `${printable(subpathOf(path))} in volume ${name}${startsEmpty ? '; starts empty' : ''}`
  if (startsEmpty) return `volume ${name} is new, and starts empty`
  const fill = fills.find((one) => one.volume === name)
  if (fill)
    return `volume ${name} on ${fill.node}, filled from here (${sizeText(states.get(path.path)?.sizeBytes ?? -1)})`
  return `volume ${name}${placesText(volumes.filter(({ Name }) => Name === name))}`
}

function placesText(places: readonly { readonly Node: string; readonly SizeBytes: number }[]): string {
  const texts = places.map(({ Node, SizeBytes }) => `${printable(Node)} (${sizeText(SizeBytes)})`)
  return texts.length === 0 ? '' : `, on ${someOf(texts, NAMED_NODES)}`
}
