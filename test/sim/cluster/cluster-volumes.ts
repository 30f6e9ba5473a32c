// What the convergence of a cluster asks of the records of volumes, and what it excuses.

import type { Service } from '../../../src/api/objects.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'

/** Whether a slot of the service has a good reason to wait: its volume is gone, or on a node that takes no tasks. */
export function waitsForVolume(view: StoreView, { spec }: Service): boolean {
  const isActive = (nodeId: string): boolean => view.get('node', nodeId)?.spec.Availability === 'active'
  const isAnyActive = view
    .list('node')
    .some(({ id, description }) => description.Hostname !== undefined && isActive(id))
  return view.volumesOfService(spec.Name ?? '').some(({ nodeId, presence }) => {
    const isDrained = view.get('node', nodeId)?.spec.Availability === 'drain'
    return presence === 'missing' || (isDrained ? !isAnyActive : !isActive(nodeId))
  })
}

export function volumeComplaints(view: StoreView): readonly string[] {
  return view
    .list('volume')
    .flatMap(({ spec, move, leftBehind, copyRequests }) => [
      ...(move ? [`${spec.Name} is still ${move.phase}`] : []),
      ...(leftBehind.length > 0 ? [`an old ${spec.Name} is not renamed`] : []),
      ...(copyRequests.length > 0 ? [`a copy of ${spec.Name} is not made`] : []),
    ])
}
