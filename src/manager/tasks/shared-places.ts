// Says which data a stopping task leaves open to other services. A service that is removed or scaled to 0 may live on under another name,
// and one that has lost a mount may have passed it on. So such tasks keep that data to themselves until they have ended.

import { writtenData } from '../../api/mounts/written-places.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Service, Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { nodeSuitsService } from './constraint.ts'
import { mountSettings, slotOf } from './mount-settings.ts'
import { hasZeroReplicas, isGlobal } from './service-settings.ts'
import { isLive, mayRun } from './slots.ts'

export function isStoppingWriter(task: Task): boolean {
  return !isLive(task) && mayRun(task) && writesToMount(task)
}

/** The value of `AssignmentMarks.sharedPlaces`; empty if the task shares nothing. */
export function sharedPlacesOf(view: StoreView, task: Task): readonly string[] {
  // A `pre_start` step or a one-off command has a service of its own, but uses the data as the replica that it stands for.
  const service = isStoppingWriter(task) && !task.standsFor && view.get('service', task.serviceId)
  if (!service || !hasReplicas(view, service)) return []
  const kept = writtenData({ ...task, ...slotOf(service, task.slot) }).map(({ place }) => place)
  return writtenData(task).flatMap(({ mount, place }) => {
    if (!kept.includes(place)) return []
    const labels = mount.VolumeOptions?.Labels ?? {}
    return mountSettings(view, service.id, { labels }, view.volumeAt(task.nodeId, place)).hasOneWriter ? [] : place
  })
}

/** A constraint that no node meets is the only way to scale a global service to 0. */
function hasReplicas(view: StoreView, { spec }: Service): boolean {
  if (!isGlobal(spec)) return !hasZeroReplicas(spec)
  return view.list('node').some((node) => nodeSuitsService(node, spec))
}
