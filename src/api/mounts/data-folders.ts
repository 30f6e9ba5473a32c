// Which bind mounts of a task are its replica's data, as far as the spec tells. Only a node knows what is at a path: an empty folder,
// shared storage and a socket tie nothing by default (manager/tasks/folder-ties.ts).

import { posix } from 'node:path'
import type { Labels, MountSpec } from '../spec.ts'
import { labelledToStay } from '../volumes/labels.ts'
import { type BindSource, bindSources, isWithin } from './bind-sources.ts'
import { dataMounts, type SlotSpec } from './data-mounts.ts'
import { isStoredMount } from './stored-folders.ts'

const LOGS = '/var/log'

export interface DataFolder extends BindSource {
  /** `always`: a label says `stay`, or has the folder backed up. `never`: a label says `anywhere`. */
  readonly ties: 'always' | 'with-contents' | 'never'
  /** Logs never tie their replica, but it prefers their node. */
  readonly isLog?: true
}

/**
 * The folders and files of a node in which the slot may keep data, each once. Read-only mounts and system paths are left out, and so are
 * logs, unless a label ties them.
 */
export function dataFolders(slot: SlotSpec, clusterLabels?: Labels): readonly DataFolder[] {
  return writtenFolders(slot, clusterLabels).filter(({ isLog }) => !isLog)
}

/** As `dataFolders`, but with the logs for which no label is set. */
export function writtenFolders(slot: SlotSpec, clusterLabels?: Labels): readonly DataFolder[] {
  const found = new Map<string, DataFolder>()
  for (const mount of slot.spec.ContainerSpec?.Mounts ?? []) {
    // A placement asks this many times, and `bindSources` expands the templates of plain volumes too.
    if (mount.Type !== 'bind' && !mount.VolumeOptions?.DriverConfig) continue
    const alone = { ...slot, spec: { ContainerSpec: { Mounts: [mount] } } }
    const [source] = bindSources(alone)
    if (!source?.holdsData) continue
    const stays = labelledToStay(true, {}, slot.serviceLabels, clusterLabels)
    if (stays || dataMounts(alone).some((one) => isStoredMount(one, slot.serviceLabels)))
      found.set(source.path, { ...source, ties: 'always' })
    else if (!isLogMount(mount, source))
      found.set(source.path, { ...source, ties: stays === false ? 'never' : 'with-contents' })
    else if (stays === undefined && !found.has(source.path))
      found.set(source.path, { ...source, ties: 'never', isLog: true })
  }
  return [...found.values()]
}

/** Agents bind the logs of the whole machine at any path, often without `ro`. */
function isLogMount({ Target = '' }: MountSpec, { path }: BindSource): boolean {
  return path === LOGS || isWithin(posix.resolve('/', Target), LOGS)
}
