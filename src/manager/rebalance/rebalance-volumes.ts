// Decides which volumes move with a task in a rebalancing with `--volumes`, and which tasks must stay with their data.

import type { Rebalance, Service, Task, Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { sharedVolumes } from '../tasks/shared-volumes.ts'
import { slotsWithData } from '../volumes/claims/seniority.ts'
import { slotData } from '../volumes/claims/slot-data.ts'
import { foldersOf } from '../volumes/moves/moving-folders.ts'
import { movingGroup } from '../volumes/moves/moving-group.ts'
import { groupOfTask, isFilled, trackedMounts, usersOf, type VolumeGroup } from '../volumes/records/volume-users.ts'

/**
 * The volumes that move with the task. Returns undefined if the task moves without them, because other replicas keep using them, or because
 * replicas on the target node have volumes of the same names.
 */
export function carriedVolumes(view: StoreView, task: Task, toNodeId: string): VolumeGroup | undefined {
  const group = groupOfTask(view, task)
  const hasReplica = (volume: Volume | undefined): boolean =>
    volume?.slots.some(
      ({ service, slot }) => service === task.serviceName && slot !== task.slot && isFilled(view, task.serviceId, slot),
    ) === true
  const own = group?.filter(({ slots }) =>
    slots.some(({ service, slot }) => service === task.serviceName && slot === task.slot),
  )
  return own?.every((volume) => hasReplica(volume) || hasReplica(view.volumeAt(toNodeId, volume.spec.Name)))
    ? undefined
    : group
}

/**
 * Whether the task must stay on its node because of its data. That is so in five cases:
 * - Its data includes a folder, which only the user moves.
 * - It reads a volume that another service writes, so it stays with that writer.
 * - It is the replica with the oldest data. A scale-down keeps this replica, so it must stay with that data.
 * - It shares a volume with the other replicas of a project's service.
 * - Moving its volumes would take other tasks or their volumes along, which would not balance the nodes.
 */
export function isHeldByData(view: StoreView, task: Task): boolean {
  if (foldersOf(carriedVolumes(view, task, '') ?? []).length > 0) return true
  const mounts = trackedMounts(view, task)
  if (mounts.length === 0) return false
  if (mounts.some((mount) => !mount.writes && slotData(view, task, mount).kind === 'found')) return true
  const service = view.get('service', task.serviceId)!
  const [senior, ...juniors] = slotsWithData(view, service).filter((slot) => isFilled(view, service.id, slot))
  if (senior === task.slot && juniors.length > 0 && mounts.some(({ writes, isPerSlot }) => writes && !isPerSlot))
    return true
  if (juniors.length > 0 && sharedVolumes(view, service.spec).some(({ writes }) => writes)) return true
  const carried = carriedVolumes(view, task, '')
  if (carried && movingGroup(view, carried).volumes.length > carried.length) return true
  const users = (carried ?? []).flatMap((volume) => usersOf(view, volume))
  return users.some(
    ({ service, slot }) => (service.id !== task.serviceId || slot !== task.slot) && isFilled(view, service.id, slot),
  )
}

export function movingVolume(view: StoreView, { spec }: Service): Volume | undefined {
  return view.volumesOfService(spec.Name ?? '').find(({ move }) => move)
}

/** The error of a volume's move that has failed since the rebalancing began. */
export function volumeFailure(view: StoreView, { spec }: Service, run: Rebalance): string | undefined {
  const failed = view
    .volumesOfService(spec.Name ?? '')
    .find(({ problem }) => problem?.action === 'move' && problem.at >= run.startedAt)
  return failed && `volume ${failed.spec.Name}: ${failed.problem?.message}`
}
