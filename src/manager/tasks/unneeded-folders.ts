// The folders with data that keep no node from leaving. A drain names them, and `node rm` lets them go.

import type { Volume } from '../../api/objects.ts'
import type { VolumeSlot } from '../../api/volumes/record.ts'
import type { StoreView } from '../store/types.ts'
import { hadContents, isScaledAway } from './folder-ties.ts'

/** Those of the node that only removed services and removed replicas claim. */
export function unneededFolders(view: StoreView, nodeId: string): readonly Volume[] {
  const isRemoved = (claim: VolumeSlot): boolean => {
    const service = view.byName('service', claim.service)
    return !service || isScaledAway(view, service, claim.slot)
  }
  return view
    .volumesOfNode(nodeId)
    .filter((record) => hadContents(record) && record.slots.length > 0 && record.slots.every(isRemoved))
}
