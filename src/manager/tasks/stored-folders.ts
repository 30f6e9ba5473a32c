// Relates the folders that backups include to the services that write to them.

import { bindSources, isWithin } from '../../api/mounts/bind-sources.ts'
import { type DataMount, dataMounts, type SlotSpec } from '../../api/mounts/data-mounts.ts'
import { isFolder, isStoredMount, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Node, Service, Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { slotOf } from './mount-settings.ts'
import { isJob } from './service-settings.ts'

/** A job has no node that it returns to, so nothing says where its folder belongs. A subfolder is stored as a part of its parent. */
export function storesMount(service: Service | undefined, mount: DataMount): boolean {
  if (!service || !isStoredMount(mount, service.spec.Labels) || isJob(service.spec) || service.schedule) return false
  const path = pathOfFolder(mount.name)
  return !dataMounts(slotOf(service, 1))
    .filter((other) => isStoredMount(other, service.spec.Labels))
    .some(({ name }) => pathOfFolder(name) !== path && isWithin(path, pathOfFolder(name)))
}

/** The names of the folders that the backups include for this slot. */
export function storedFolders(service: Service | undefined, slot: number): readonly string[] {
  return service
    ? dataMounts(slotOf(service, slot)).flatMap((mount) => (storesMount(service, mount) ? mount.name : []))
    : []
}

function storedByUsers(view: StoreView, { slots, guest }: Volume): readonly string[] {
  const users = [...slots, ...(guest ? [{ ...guest, slot: 0 }] : [])]
  return users.flatMap(({ service, slot }) => storedFolders(view.byName('service', service), slot))
}

export function isStoredFolder(view: StoreView, volume: Volume): boolean {
  return isFolder(volume.spec.Name) && storedByUsers(view, volume).includes(volume.spec.Name)
}

/** The records of the stored folders that have the files of this path on the node. */
export function foldersContaining(view: StoreView, nodeId: string, name: string): readonly Volume[] {
  const node = view.get('node', nodeId)
  if (isForeignFolder(node, name)) return []
  return view
    .volumesOfNode(nodeId)
    .filter(({ spec }) => isFolder(spec.Name) && isWithin(pathOfFolder(name), pathOfFolder(spec.Name)))
    .filter((volume) => isStoredFolder(view, volume) && !isForeignFolder(node, volume.spec.Name))
}

/** Whether the node reports something else at the path than a folder of its own disks. */
export function isForeignFolder(node: Node | undefined, name: string): boolean {
  const state = node?.description.BindSources?.[pathOfFolder(name)]
  return state === 'network' || state === 'special'
}

/** Why the node cannot store or restore this; empty if it can, and for a volume. */
export function folderObstacle(node: Node | undefined, name: string): string {
  return isFolder(name) && isForeignFolder(node, name) ? `its ${name} is no folder on a disk of its own` : ''
}

/** Whether the task must not run while the folder is replaced: it would keep the former one, or write through a parent. */
export function usesFolder(task: SlotSpec, name: string): boolean {
  if (!isFolder(name)) return false
  const folder = pathOfFolder(name)
  return bindSources(task).some(
    ({ path, holdsData }) => isWithin(path, folder) || (holdsData && isWithin(folder, path)),
  )
}

/** The node as it will be when the restores, or a move of all the volumes, have made these folders. */
export function withFolders(node: Node, volumes: readonly Volume[], areMoved = false): Node {
  const paths = volumes.flatMap(({ spec, restore }) =>
    (areMoved || restore) && isFolder(spec.Name) ? pathOfFolder(spec.Name) : [],
  )
  const made = Object.keys(node.description.BindSources ?? {}).filter((source) =>
    paths.some((path) => isWithin(source, path) || isWithin(path, source)),
  )
  if (made.length === 0) return node
  const BindSources = {
    ...node.description.BindSources,
    ...Object.fromEntries(made.map((path) => [path, 'local' as const])),
  }
  return { ...node, description: { ...node.description, BindSources } }
}
