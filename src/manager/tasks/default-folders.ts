// The folders and files that backups include although no label says so. Unlike the label, this default ties no replica to its node.

import { hasFeature } from '../../api/feature-levels.ts'
import { bindSources } from '../../api/mounts/bind-sources.ts'
import { dataFolders } from '../../api/mounts/data-folders.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import { isOfMachine } from '../../api/mounts/machine-folders.ts'
import { isFolder, isStorableFolder, isStoredMount, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Service, Volume } from '../../api/objects.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { MountSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'
import { slotOf } from './mount-settings.ts'
import { isJob } from './service-settings.ts'
import { storedFolders } from './stored-folders.ts'

/**
 * The paths of the slot's folders that the default includes, whatever the cluster's level. A subfolder counts apart from its parent,
 * which may be too large, or hold only a link to it.
 */
export function defaultFolders(service: Service | undefined, slot: number): readonly string[] {
  if (!service || settingValue(BACKUPS.binds, service.spec.Labels) !== undefined) return []
  return storablePaths(service, slot, () => true).filter((path) => !isOfMachine(path))
}

/** The names of the slot's folders that its label includes. From the level of the default on, those of volumes with `o: bind` count too. */
export function labelledFolders(view: StoreView, service: Service | undefined, slot: number): readonly string[] {
  if (!service || !hasFeature(view.cluster(), 'folderBackups')) return storedFolders(service, slot)
  const devices = storablePaths(service, slot, ({ Type }) => Type !== 'bind').filter((name) =>
    isStoredMount({ name, isBind: true, writes: true }, service.spec.Labels),
  )
  return [...storedFolders(service, slot), ...devices]
}

/** The names of the slot's folders that backups include, by its label or by default. */
export function backedUpFolders(view: StoreView, service: Service | undefined, slot: number): readonly string[] {
  const isOn = hasFeature(view.cluster(), 'folderBackups')
  return [...labelledFolders(view, service, slot), ...(isOn ? defaultFolders(service, slot) : [])]
}

/** The services for which the default includes the folder of this record, whatever the cluster's level. */
export function defaultUsers(view: StoreView, volume: Volume): readonly Service[] {
  const path = pathOfFolder(volume.spec.Name)
  const users = slotsUsing(view, volume).filter(({ service, slot }) => defaultFolders(service, slot).includes(path))
  return [...new Set(users.map(({ service }) => service))]
}

/** Whether only the default includes the folder. */
export function isDefaultFolder(view: StoreView, volume: Volume): boolean {
  if (!isFolder(volume.spec.Name) || !hasFeature(view.cluster(), 'folderBackups')) return false
  return defaultUsers(view, volume).length > 0 && !isLabelledFolder(view, volume)
}

export function isBackedUpFolder(view: StoreView, volume: Volume): boolean {
  return isFolder(volume.spec.Name) && (isLabelledFolder(view, volume) || isDefaultFolder(view, volume))
}

/** The existing services that the record names, with their slots. A global service has the slot 0. */
export function slotsUsing(
  view: StoreView,
  { slots, guest }: Volume,
): readonly { readonly service: Service; readonly slot: number }[] {
  return [...slots, ...(guest ? [{ ...guest, slot: 0 }] : [])].flatMap(({ service: name, slot }) => {
    const service = view.byName('service', name)
    return service ? { service, slot } : []
  })
}

/** The folder behind a volume with `o: bind`, as a service mounts it; undefined for any other volume. */
export function deviceOf(view: StoreView, { spec, storage }: Volume): string | undefined {
  if (storage !== 'fixed' || isFolder(spec.Name)) return undefined
  return view
    .servicesMounting(spec.Name)
    .flatMap((service) => bindSources(withMounts(slotOf(service, 1), ({ Source }) => Source === spec.Name)))[0]?.path
}

function isLabelledFolder(view: StoreView, volume: Volume): boolean {
  return slotsUsing(view, volume).some(({ service, slot }) =>
    labelledFolders(view, service, slot).includes(volume.spec.Name),
  )
}

/** A job has no node that it returns to, so nothing says where its folder belongs. */
function storablePaths(service: Service, slot: number, counts: (mount: MountSpec) => boolean): readonly string[] {
  if (isJob(service.spec) || service.schedule) return []
  const isWanted = (mount: MountSpec): boolean =>
    counts(mount) && settingValue(BACKUPS.includesVolume, mount.VolumeOptions?.Labels)
  return dataFolders(withMounts(slotOf(service, slot), isWanted))
    .map(({ path }) => path)
    .filter(isStorableFolder)
}

function withMounts(slot: SlotSpec, counts: (mount: MountSpec) => boolean): SlotSpec {
  return { ...slot, spec: { ContainerSpec: { Mounts: slot.spec.ContainerSpec?.Mounts?.filter(counts) ?? [] } } }
}
