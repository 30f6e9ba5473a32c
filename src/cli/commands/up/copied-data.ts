// Which volumes of a copy's project get their data from the source, and so never from this machine. Pure.

import type { DataPair } from '../../../api/rbac/stack-copy.ts'
import { scopedName } from '../../compose/names.ts'
import type { CopySite } from '../stack/copy/copy-site.ts'
import { hasSourceData, type MountedPath } from './project-paths.ts'

export interface CopiedData {
  /** Whether the source has this volume's data. A volume that was added after the fill starts empty. */
  has(volume: string): boolean
  /** whether a fill has given it that data, or is about to */
  isPaired(volume: string): boolean
  /** by service: the node on which its first replica gets the source's data */
  readonly nodes: Readonly<Record<string, string>>
}

export function copiedData(
  { stack, copy }: CopySite,
  paths: readonly MountedPath[],
  pairs: readonly DataPair[] = copy?.Fill.Pairs ?? [],
): CopiedData {
  const isPaired = (volume: string): boolean => pairs.some(({ To }) => To === volume)
  const partnered = paths.flatMap((path) =>
    path.volume && hasSourceData(path) ? scopedName(stack, path.volume.name) : [],
  )
  const first = pairs.filter(({ Slot }) => Slot === 1).toReversed()
  return {
    has: (volume) => isPaired(volume) || partnered.includes(volume),
    isPaired,
    nodes: Object.fromEntries(first.map(({ Service, ToNode }) => [scopedName(stack, Service), ToNode])),
  }
}
