// Decides which volumes a run backs up.

import { isWithin } from '../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { isOfMachine } from '../../api/mounts/machine-folders.ts'
import { isFolder, isStorableFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Volume } from '../../api/objects.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { StoreView } from '../store/types.ts'
import { copyOwning } from '../tasks/copy-volumes.ts'
import { deviceOf, isBackedUpFolder } from '../tasks/default-folders.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { isForeignFolder } from '../tasks/stored-folders.ts'
import { isKept, labelsInEffect, tasksMounting } from '../volumes/records/volume-users.ts'
import { hasNoData, lookOf } from './default-looks.ts'

export type Coverage =
  | { readonly kind: 'due' }
  /** It has opted out, is kept data or a copy's, lies in a folder that is stored, is a folder without data or services, or has never existed. */
  | { readonly kind: 'ignored' }
  /** swarmd cannot read it at one moment. */
  | { readonly kind: 'uncovered'; readonly reason: string }

export function coverageOf(view: StoreView, volume: Volume): Coverage {
  const { spec, storage } = volume
  if (isDue(view, volume)) return { kind: 'due' }
  if (storage === 'plain' || !isWanted(view, volume) || standsForFolder(view, volume)) return { kind: 'ignored' }
  if (isFolder(spec.Name)) return coverageOfFolder(view, volume)
  const reason =
    storage === 'shared' ? 'it is on shared or temporary storage' : 'it has a driver or a device of its own'
  return { kind: 'uncovered', reason }
}

/** Much cheaper than `coverageOf`, which may read all services to tell why a folder is not due. */
export function isDue(view: StoreView, volume: Volume): boolean {
  const { storage, presence } = volume
  // Nodes report no folders, so the record of a bind mount stays `expected`.
  const isStorable = storage === 'plain' ? presence !== 'expected' : isDueFolder(view, volume)
  return isStorable && isWanted(view, volume)
}

function isDueFolder(view: StoreView, volume: Volume): boolean {
  if (!isBackedUpFolder(view, volume) || isForeignFolder(view.get('node', volume.nodeId), volume.spec.Name))
    return false
  return lookOf(view, volume)?.kind !== 'unstorable' && !hasNoData(view, volume)
}

/** Whether this is a volume with `o: bind`, whose backups go by the record of its folder. */
export function standsForFolder(view: StoreView, volume: Volume): boolean {
  const device = deviceOf(view, volume)
  const record = device === undefined ? undefined : view.volumeAt(volume.nodeId, device)
  return record !== undefined && isBackedUpFolder(view, record)
}

/** The records of the folders that are backed up, and have the files of this path on the node. */
export function foldersContaining(view: StoreView, nodeId: string, name: string): readonly Volume[] {
  if (isForeignFolder(view.get('node', nodeId), name)) return []
  return view
    .volumesOfNode(nodeId)
    .filter(({ spec }) => isFolder(spec.Name) && isWithin(pathOfFolder(name), pathOfFolder(spec.Name)))
    .filter((volume) => isDueFolder(view, volume))
}

function isWanted(view: StoreView, volume: Volume): boolean {
  const { presence, slots } = volume
  // A volume that was removed after its service is no loss.
  const isRemoved = presence === 'missing' && !slots.some(({ service }) => view.byName('service', service))
  if (isRemoved || isKept(volume) || copyOwning(view, volume)) return false
  return labelsInEffect(view, volume).some((labels) => settingValue(BACKUPS.includesVolume, labels))
}

function coverageOfFolder(view: StoreView, volume: Volume): Coverage {
  const { nodeId, spec } = volume
  const look = lookOf(view, volume)
  if (look?.kind === 'unstorable') return { kind: 'uncovered', reason: look.reason }
  // A source that ends with a slash may have a record under both spellings.
  const isTwin = (view.volumeAt(nodeId, pathOfFolder(spec.Name)) ?? volume).id !== volume.id
  if (isTwin || hasNoData(view, volume)) return { kind: 'ignored' }
  if (foldersContaining(view, nodeId, spec.Name).length > 0 || !isUsedFolder(view, volume)) return { kind: 'ignored' }
  return { kind: 'uncovered', reason: bindReason(view, nodeId, spec.Name) }
}

/** A service counts even while it has no task, which is usual for a job. */
function isUsedFolder(view: StoreView, { nodeId, spec, slots }: Volume): boolean {
  if (tasksMounting(view, nodeId, [spec.Name]).length > 0) return true
  return view
    .list('service')
    .flatMap((service) => [1, ...slots.map(({ slot }) => slot)].flatMap((slot) => dataMounts(slotOf(service, slot))))
    .some(({ name }) => isFolder(name) && pathOfFolder(name) === pathOfFolder(spec.Name))
}

export function bindReason(view: StoreView, nodeId: string, name: string): string {
  if (isForeignFolder(view.get('node', nodeId), name))
    return 'it is a bind mount of shared storage, a socket or a device'
  if (!isStorableFolder(name)) return 'it is a bind mount of a path that no restore could replace'
  const listed = tasksMounting(view, nodeId, [name])
    .map(({ serviceId }) => view.get('service', serviceId)?.spec.Labels?.[BACKUPS.binds.label])
    .find((text) => text?.startsWith('/'))
  if (listed) return `it is a bind mount, and not within the node's paths in ${BACKUPS.binds.label}=${listed}`
  return isOfMachine(name)
    ? `it belongs to the machine's system or has a user's keys, so only the label ${BACKUPS.binds.label} includes it`
    : 'it is a bind mount'
}
