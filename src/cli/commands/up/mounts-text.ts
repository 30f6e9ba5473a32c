// Shows what each mounted path of a project counts as, why, and where its data is.

import { resolve } from 'node:path/posix'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import { packedMounts } from '../../../api/stacks/project-files.ts'
import type { PathContentsJson, VolumeJson } from '../../../api/volumes/json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { scopedName } from '../../compose/names.ts'
import { PROGRAM } from '../../line/program.ts'
import { alignColumns, LISTING } from '../../output/table.ts'
import { isOldNode } from './byte-name-nodes.ts'
import type { CopiedData } from './copied-data.ts'
import type { DataChange } from './data-switches.ts'
import type { FolderState } from './folder-state.ts'
import { hostnames } from './one-node.ts'
import { hasContents, type MountedPath, type PathUse } from './project-paths.ts'
import { subpathOf } from './project-volumes.ts'
import { folderRecord } from './staying-folders.ts'
import { sizeText } from './take-over.ts'

export interface MountedData {
  /** the volumes that this deployment fills */
  readonly fills: readonly { readonly volume: string; readonly node: string }[]
  /** by absolute path */
  readonly states: ReadonlyMap<string, FolderState>
  readonly volumes: readonly VolumeJson[]
  readonly contents: readonly PathContentsJson[]
  readonly nodes: readonly NodeJson[]
  readonly copied?: CopiedData | undefined
}

const NAMED_NODES = 3

export function mountsText(stack: string, paths: readonly MountedPath[], data: MountedData): string {
  if (paths.length === 0) return ''
  const rows = paths.map((path) => [printable(path.name), path.kind, path.reason, effect(stack, path, data)])
  const lines = [['PATH', 'COUNTS AS', 'BECAUSE', 'ON THE CLUSTER'], ...rows].map((row) => row.join('\t'))
  return `${alignColumns(lines.join('\n'), LISTING)}\nTo change one, set x-swarmctl.mounts.PATH to files, data, folder or node in the Compose file.\n\n`
}

/** Whether a service gets a path that it does not mount in this way yet. */
export function hasNewMounts({ stack, paths, wanted, current }: DataChange): boolean {
  const isNew = ({ kind }: MountedPath, { service, mount }: PathUse): boolean => {
    const [next, now = {}] = [wanted, current].map(
      (specs) => specs.find(({ Name }) => Name === scopedName(stack, service))?.TaskTemplate?.ContainerSpec,
    )
    if (!next) return false
    const isTarget = (path = ''): boolean => resolve('/', path) === resolve('/', mount.target ?? '')
    const pack = kind === 'files' && packedMounts(now).find(({ path }) => isTarget(path))
    if (pack) return pack.isReadOnly !== Boolean(mount.read_only)
    const [to, from] = [next, now].map(({ Mounts }) => Mounts?.find(({ Target }) => isTarget(Target)))
    return !from || from.Source !== to?.Source || from.VolumeOptions?.Subpath !== to?.VolumeOptions?.Subpath
  }
  return paths.some((path) => path.uses.some((use) => isNew(path, use)))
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

/** Printed only once, when the paths are new to the cluster. */
export function stayingText(paths: readonly MountedPath[]): string {
  const names = paths.flatMap(({ name, folder, dataIn }) => (folder && !dataIn ? printable(name) : []))
  if (names.length === 0) return ''
  return `These paths stay in their folders, so their services stay on that node: ${names.join(', ')}\nTo turn one into a volume, which drains move and which can have copies, set x-swarmctl.mounts.PATH to data.\n\n`
}

function effect(stack: string, path: MountedPath, data: MountedData): string {
  const { fills, states, volumes, contents, nodes, copied } = data
  const { kind, found, uses, volume } = path
  if (kind === 'node')
    return `the path on the node of each task${placesText(contents.filter(({ Path }) => Path === path.path))}`
  if (path.carry)
    return path.folder
      ? `carried back to the folder ${printable(path.folder.Path)}`
      : `carried into volume ${scopedName(stack, path.carry.volume)}`
  if (path.folder) {
    const { Path, NodeID } = path.folder
    const nodeId = folderRecord(stack, Path, volumes)?.NodeID ?? NodeID
    const measured = [...contents.filter((one) => one.Path === Path), ...volumes.filter(({ Name }) => Name === Path)]
    const SizeBytes = measured.find(({ NodeID: id }) => id === nodeId)?.SizeBytes ?? -1
    const places = hostnames(nodes.filter(({ ID }) => ID === nodeId)).map((Node) => ({ Node, SizeBytes }))
    return `stays in the folder ${printable(Path)}${placesText(places)}`
  }
  if (!volume) {
    if (found === 'nothing') return 'an empty folder'
    const isWritable = uses.some(({ mount }) => !mount.read_only)
    if (path.writes === 'kept') return `copied to each task; ${keptText(nodes)}`
    return `copied to each task${isWritable ? '; changes there are lost with the task' : ''}`
  }
  const name = scopedName(stack, volume.name)
  const startsEmpty = copied?.has(name) ? volume.isNew && !copied.isPaired(name) : volume.isNew && !hasContents(path)
  if (volume.folder !== path.path)
    return `${printable(subpathOf(path))} in volume ${name}${startsEmpty ? '; starts empty' : ''}`
  if (startsEmpty) return `volume ${name} is new, and starts empty`
  const fill = fills.find((one) => one.volume === name)
  if (fill)
    return `volume ${name} on ${fill.node}, filled from here (${sizeText(states.get(path.path)?.sizeBytes ?? -1)})`
  return `volume ${name}${placesText(volumes.filter(({ Name }) => Name === name))}`
}

function keptText(nodes: readonly NodeJson[]): string {
  const old = printable(someOf(hostnames(nodes.filter(isOldNode)), NAMED_NODES))
  return old
    ? `changes there are lost with a task on ${old} (swarmd 0.9.0), and kept on other nodes`
    : 'what a running replica changes is kept'
}

function placesText(places: readonly { readonly Node: string; readonly SizeBytes: number }[]): string {
  const texts = places.map(({ Node, SizeBytes }) =>
    SizeBytes < 0 ? printable(Node) : `${printable(Node)} (${sizeText(SizeBytes)})`,
  )
  return texts.length === 0 ? '' : `, on ${someOf(texts, NAMED_NODES)}`
}
