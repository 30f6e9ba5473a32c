// Finds the volume that a replica of a project's service joins (tasks/shared-volumes.ts), if its slot has no claim yet.

import type { DataMount } from '../../../api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { sharingObstacle } from '../../specs/sharing-checks.ts'
import type { StoreView } from '../../store/types.ts'
import { replicas } from '../../tasks/service-settings.ts'
import { claimedVolumes, isSplit, sharesVolume } from '../../tasks/shared-volumes.ts'
import { admits, hasContents, hasLastingSlot } from '../records/volume-users.ts'
import { slotsWithData } from './seniority.ts'

export type ReplicaVolume =
  /** The replica does not share this volume. */
  | { readonly kind: 'apart' }
  /** No replica has the volume yet, so this one chooses for all. */
  | { readonly kind: 'first' }
  | { readonly kind: 'joins'; readonly volume: Volume }

export function replicaVolume(view: StoreView, task: Task, { name }: DataMount): ReplicaVolume {
  const service = view.byName('service', task.serviceName)
  if (!service || !hasLastingSlot(view, task) || !sharesVolume(view, task, name)) return { kind: 'apart' }
  const claimed = claimedVolumes(view, task.serviceName, name)
  if (!isSplit(view, service.spec)) return claimed[0] ? { kind: 'joins', volume: claimed[0] } : { kind: 'first' }
  // In a service that is split, only a replica without any data joins, and it takes the oldest.
  const slots = slotsWithData(view, service)
  const oldest = view.volumesOfSlot(task.serviceName, slots[0] ?? 0).find(({ spec }) => spec.Name === name)
  const isFree = !slots.includes(task.slot) && !sharingObstacle(view, service.spec)
  return oldest && isFree ? { kind: 'joins', volume: oldest } : { kind: 'apart' }
}

/**
 * The volume that all replicas prefer to read although no service has written it, such as one that Compose has left. They do not wait for
 * it, because it may have only the image's files. Of two with one size, neither is better.
 */
export function unwrittenVolume(view: StoreView, task: Task, { name }: DataMount): Volume | undefined {
  const spec = view.byName('service', task.serviceName)?.spec
  if (!spec || replicas(spec) < 2 || !sharesVolume(view, task, name)) return undefined
  const [largest, next] = view
    .volumesNamed(name)
    .filter((volume) => volume.presence === 'present' && hasContents(volume) && admits(view, task, volume))
    .sort((a, b) => b.sizeBytes - a.sizeBytes)
  return largest?.sizeBytes === next?.sizeBytes ? undefined : largest
}
