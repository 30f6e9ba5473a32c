// After a carry, an earlier spec of a service still mounts the side that the data has left. The engine would create that side again,
// empty, so no task may start on it and no rollback return to it.

import { bindSources, isWithin } from '../../api/mounts/bind-sources.ts'
import { dataMounts, type SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { ComposeFolder } from '../../api/rbac/moved-in.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { fileVolume, folderVolume } from '../../api/volumes/project-names.ts'
import type { StoreView } from '../store/types.ts'
import { foldersOfStack } from './compose-folders.ts'
import { slotOf } from './mount-settings.ts'

/** Names the outdated side that the slot mounts, and where its data is now; undefined if it mounts none. */
export function outdatedSide(view: StoreView, slot: SlotSpec): string | undefined {
  const stack = slot.serviceLabels[STACK_LABEL] ?? ''
  const folders = foldersOfStack(view, stack)
  const isLeft = (folder: ComposeFolder): boolean => {
    const { Path, Volume = '', IsInVolume, CarriedAt } = folder
    // A client of 0.9.0 knows no carry, and would put an empty volume in the folder's place.
    if (!IsInVolume) return dataMounts(slot).some(({ name }) => name === volumeOf(stack, folder))
    if (!CarriedAt) return false
    // Whoever removes the volume gives its data up.
    return bindSources(slot).some(({ path }) => isWithin(path, Path)) && view.volumesNamed(Volume).length > 0
  }
  const left = folders.find(isLeft)
  if (!left) return undefined
  return left.IsInVolume
    ? `${left.Path}, whose data is in the volume ${left.Volume} now`
    : `the volume ${volumeOf(stack, left)}, whose data is in ${left.Path} now`
}

/** The volume that has the folder's data after a carry. */
export function volumeOf(stack: string, { Name, IsFile, Volume }: ComposeFolder): string {
  return Volume || `${stack}_${(IsFile ? fileVolume : folderVolume)(Name)}`
}

export function outdatedSideOf(view: StoreView, spec: ServiceSpec | undefined): string | undefined {
  return spec && outdatedSide(view, slotOf({ id: '', spec }, 1))
}
