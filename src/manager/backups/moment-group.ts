// Finds the volumes and folders that a run reads at one moment. Pure.

import { bindSources } from '../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Service, Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { isDefaultFolder, slotsUsing } from '../tasks/default-folders.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { groupOf, type VolumeGroup } from '../volumes/records/volume-users.ts'

/**
 * A folder is read with all that its replica mounts, even if it ties nothing. What is not read links no others: a media folder that many
 * services share would pause them all, and make one restore set them all back.
 * @returns sorted by id
 */
export function momentGroup(view: StoreView, first: Volume, isRead: (volume: Volume) => boolean): VolumeGroup {
  if (standsAlone(view, first)) return [first]
  const found = new Set([first])
  for (const volume of found) {
    const tied = groupOf(view, volume)
    for (const other of neighboursOf(view, volume)) {
      const belongs = tied.includes(other) || sharesTaskWithFolder(view, volume, other)
      if (belongs && !found.has(other) && isRead(other) && !standsAlone(view, other)) found.add(other)
    }
  }
  return [...found].sort((a, b) => compareText(a.id, b.id)) as [Volume, ...Volume[]]
}

/**
 * Whether only the default includes the folder, and services write to it that have nothing else in common. Services without a stack
 * belong together if they share a volume.
 */
export function standsAlone(view: StoreView, folder: Volume): boolean {
  if (!isDefaultFolder(view, folder)) return false
  const services = servicesOf(view, folder)
  const stacks = new Set(services.map(({ spec }) => spec.Labels?.[STACK_LABEL] ?? ''))
  if (stacks.size > 1) return true
  if (!stacks.has('') || services.length === 1) return false
  return !neighboursOf(view, folder).some(
    (other) => !isDefaultFolder(view, other) && services.every((one) => servicesOf(view, other).includes(one)),
  )
}

function servicesOf(view: StoreView, volume: Volume): readonly Service[] {
  return [...new Set(slotsUsing(view, volume).map(({ service }) => service))]
}

function neighboursOf(view: StoreView, { nodeId, slots, guest }: Volume): readonly Volume[] {
  return [
    ...slots.flatMap(({ service, slot }) => view.volumesOfSlot(service, slot)).filter((one) => one.nodeId === nodeId),
    ...(guest ? view.volumesOfNode(nodeId).filter((one) => one.guest?.service === guest.service) : []),
  ]
}

function sharesTaskWithFolder(view: StoreView, one: Volume, other: Volume): boolean {
  const names = [one, other].map(({ spec }) => spec.Name)
  if (!names.some(isFolder)) return false
  return slotsUsing(view, one).some(({ service, slot }) => {
    const spec = slotOf(service, slot)
    const mounted = [...dataMounts(spec).map(({ name }) => name), ...bindSources(spec).map(({ path }) => path)]
    return names.every((name) => mounted.includes(name))
  })
}
