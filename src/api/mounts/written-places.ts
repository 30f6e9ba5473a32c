// Finds where a slot writes, apart from its local volumes. Services often share such a place, so a writer blocks another only while it is
// being removed.

import type { MountSpec } from '../spec.ts'
import { bindSources } from './bind-sources.ts'
import { dataMounts, isInMemory, type SlotSpec, storageOf } from './data-mounts.ts'

/** The paths of writable bind mounts, and the names of writable volumes on a network file system. Compare them with `overlaps`. */
export function writtenPlaces(slot: SlotSpec): readonly string[] {
  const onNetwork = (slot.spec.ContainerSpec?.Mounts ?? []).flatMap(({ Source = '', ReadOnly, VolumeOptions }) => {
    const driver = VolumeOptions?.DriverConfig
    return Source && !ReadOnly && storageOf(driver) === 'shared' && !isInMemory(driver) ? Source : []
  })
  return [...bindSources(slot).flatMap(({ path, holdsData }) => (holdsData ? path : [])), ...onNetwork]
}

/** These places and the slot's writable local volumes, each with its mount. */
export function writtenData(slot: SlotSpec): readonly { readonly mount: MountSpec; readonly place: string }[] {
  return (slot.spec.ContainerSpec?.Mounts ?? []).flatMap((mount) => {
    const alone = { ...slot, spec: { ContainerSpec: { Mounts: [mount] } } }
    const volumes = dataMounts(alone).flatMap(({ name, writes, isBind }) => (writes && !isBind ? name : []))
    return [...volumes, ...writtenPlaces(alone)].map((place) => ({ mount, place }))
  })
}
