// The folders and files that backups include although no label says so. Unlike the label, this default ties no replica to its node.

import { posix } from 'node:path'
import { hasFeature } from '../../api/feature-levels.ts'
import { bindSources, isWithin } from '../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { isFolder, isStorableFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Service, Volume } from '../../api/objects.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { StoreView } from '../store/types.ts'
import { slotOf } from './mount-settings.ts'
import { isJob } from './service-settings.ts'
import { isStoredFolder, storedFolders } from './stored-folders.ts'

/**
 * The names of the slot's folders that the default includes, whatever the cluster's level. A subfolder counts apart from its parent,
 * which may be too large, or hold only a link to it.
 */
export function defaultFolders(service: Service | undefined, slot: number): readonly string[] {
  if (!service || settingValue(BACKUPS.binds, service.spec.Labels) !== undefined) return []
  if (isJob(service.spec) || service.schedule) return []
  const whole = slotOf(service, slot)
  const names = (whole.spec.ContainerSpec?.Mounts ?? []).flatMap((mount) => {
    if (mount.Type !== 'bind' || isWithin(posix.resolve('/', mount.Target ?? ''), '/var/log')) return []
    const alone = { ...whole, spec: { ContainerSpec: { Mounts: [mount] } } }
    return bindSources(alone).some(({ holdsData }) => holdsData) ? dataMounts(alone).map(({ name }) => name) : []
  })
  return [...new Set(names.filter(isStorableFolder))]
}

/** The names of the slot's folders that backups include, by its label or by default. */
export function backedUpFolders(view: StoreView, service: Service | undefined, slot: number): readonly string[] {
  const isOn = hasFeature(view.cluster(), 'folderBackups')
  return [...storedFolders(service, slot), ...(isOn ? defaultFolders(service, slot) : [])]
}

/** The services for which the default includes the folder of this record, whatever the cluster's level. */
export function defaultUsers(view: StoreView, { spec, slots, guest }: Volume): readonly Service[] {
  if (!isFolder(spec.Name)) return []
  const users = [...slots, ...(guest ? [{ ...guest, slot: 0 }] : [])].flatMap(({ service: name, slot }) => {
    const service = view.byName('service', name)
    const isIncluded = defaultFolders(service, slot).some((one) => pathOfFolder(one) === pathOfFolder(spec.Name))
    return service && isIncluded ? service : []
  })
  return [...new Set(users)]
}

/** Whether only the default includes the folder. */
export function isDefaultFolder(view: StoreView, volume: Volume): boolean {
  if (!hasFeature(view.cluster(), 'folderBackups')) return false
  return defaultUsers(view, volume).length > 0 && !isStoredFolder(view, volume)
}

export function isBackedUpFolder(view: StoreView, volume: Volume): boolean {
  return isStoredFolder(view, volume) || isDefaultFolder(view, volume)
}
