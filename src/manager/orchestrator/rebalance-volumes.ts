// What a rebalancing with `--volumes` does with a task's data.

import type { Rebalance, Service, Task, Volume } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { groupOfTask, isFilled, usersOf, type VolumeGroup } from '../volumes/volume-users.ts'

/**
 * The volumes that move with the task; undefined if the task moves alone. It does if other replicas keep using its volumes, or if it joins
 * replicas that have volumes of the same names.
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

/** Whether the task's volumes would take other tasks along. Such a move does not even out the nodes, so the task stays. */
export function dragsOthers(view: StoreView, task: Task): boolean {
  const users = (carriedVolumes(view, task, '') ?? []).flatMap((volume) => usersOf(view, volume))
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
