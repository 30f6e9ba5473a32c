// Shows what each mounted path of a project counts as, and why.

import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import { alignColumns, LISTING } from '../../output/table.ts'
import type { DataFolder } from '../stack/fill-volumes.ts'
import { hasContents, type MountedPath } from './mounted-paths.ts'
import { subpathOf } from './project-volumes.ts'

/** @param fills the volumes that this deployment fills */
export function mountsText(stack: string, paths: readonly MountedPath[], fills: readonly DataFolder[]): string {
  if (paths.length === 0) return ''
  const rows = paths.map((path) => [printable(path.name), path.kind, path.reason, effect(stack, path, fills)])
  const lines = [['PATH', 'COUNTS AS', 'BECAUSE', 'ON THE CLUSTER'], ...rows].map((row) => row.join('\t'))
  return `${alignColumns(lines.join('\n'), LISTING)}\nTo change one, set x-swarmctl.mounts.PATH to files, data or node in the Compose file.\n\n`
}

function effect(stack: string, path: MountedPath, fills: readonly DataFolder[]): string {
  const { kind, found, uses, volume } = path
  if (kind === 'node') return 'the path on the node of each task'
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
  if (fills.some((fill) => fill.volume === name)) return `volume ${name}, filled once from here`
  return `volume ${name}; edits here do not reach it`
}
