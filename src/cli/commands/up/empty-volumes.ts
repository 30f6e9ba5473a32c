// Reports the volumes that lack data which the user may expect in them.

import { FILLED_FROM_LABEL } from '../../../api/project-files.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import { PROGRAM } from '../../line/program.ts'
import type { Fill } from '../stack/fill-volumes.ts'
import type { DataChange } from './data-switches.ts'
import { hasContents } from './mounted-paths.ts'
import { firstVolumeName } from './volume-names.ts'

/** Labels the volumes that get data. The label is in no spec, so a volume that a task creates lacks it. */
export function withFillLabels({ paths }: DataChange, fills: readonly Fill[]): readonly Fill[] {
  return fills.map((fill) => {
    const source = paths.find(({ path }) => path === fill.path)
    if (!source || !hasContents(source)) return fill
    return { ...fill, labels: { ...fill.labels, [FILLED_FROM_LABEL]: source.name } }
  })
}

export function unfilledWarnings({ stack, paths, volumes }: DataChange): readonly string[] {
  return paths.flatMap((path) => {
    // Whoever names the volume of a path knows where its data is from.
    if (path.volume?.folder !== path.path || path.volume.isNamed || !hasContents(path)) return []
    const name = scopedName(stack, path.volume.name)
    const found = volumes.filter(({ Name }) => Name === name)
    if (found.length === 0 || found.some(({ Labels }) => FILLED_FROM_LABEL in Labels)) return []
    const shown = printable(path.name)
    return `${shown} has data, but its volume ${name} was never filled from it, so the services do not see that data. If the volume is right, move ${shown} away. Otherwise, save the volume with \`${PROGRAM} volume backup ${name}\`, and fill it anew, which deletes what it has now: ${PROGRAM} down; ${PROGRAM} volume rm ${name}; ${PROGRAM} up`
  })
}

/** Names the new named and anonymous volumes. The table of mounts has those of paths. */
export function newVolumesText({ stack, paths, wanted, current, volumes }: DataChange): string {
  const namesIn = (specs: DataChange['wanted']): readonly string[] =>
    specs
      .flatMap(({ TaskTemplate }) => TaskTemplate?.ContainerSpec?.Mounts ?? [])
      // The data of an external volume, or of one with a driver, may be older than the cluster's record.
      .filter(({ Type, VolumeOptions: options }) => Type === 'volume' && options?.Labels && !options.DriverConfig)
      .flatMap(({ Source }) => (Source ? firstVolumeName(Source) : []))
  const known = new Set([
    ...volumes.map(({ Name }) => Name),
    ...namesIn(current),
    ...paths.flatMap(({ volume }) => (volume ? scopedName(stack, volume.name) : [])),
  ])
  const names = [...new Set(namesIn(wanted))].filter((name) => !known.has(name)).sort()
  return names.length === 0 ? '' : `These volumes are new, and start empty: ${names.join(', ')}\n\n`
}
