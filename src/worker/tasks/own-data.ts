// Finds the volumes and bind mounts that tie slots to this node, from the mounts of its tasks. The worker knows neither the cluster's
// labels nor services without a task here, so this is only a fallback for when no manager can be asked. Pure.

import { dataFolders } from '../../api/mounts/data-folders.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import type { FoundVolume } from '../../api/volumes/commands.ts'
import { labelledToStay } from '../../api/volumes/labels.ts'
import type { AssignedTask } from '../../api/worker-task.ts'
import { compareText } from '../../lib/text/compare-text.ts'

export interface OwnData {
  /** the name of a volume, or the source of a bind mount */
  readonly name: string
  readonly serviceName: string
}

/**
 * The volumes and bind mounts with data that ties a slot to this node, each name once. Ended tasks count too, because in a move the task
 * stops before the last part of its volume is sent. A volume whose move is complete is empty or removed, and does not count.
 * @param volumes the engine's volumes; undefined if the engine does not answer, in which case every volume counts as present
 */
export function ownData(
  tasks: readonly AssignedTask[],
  volumes: readonly Pick<FoundVolume, 'name' | 'storage' | 'isEmpty'>[] | undefined,
): readonly OwnData[] {
  const filled = new Set(
    volumes?.filter(({ storage, isEmpty }) => storage !== 'shared' && !isEmpty).map(({ name }) => name),
  )
  const isHere = (name: string): boolean => !volumes || filled.has(name)
  const lastOfSlot = new Map<string, AssignedTask>()
  for (const task of tasks.toSorted((a, b) => compareText(a.meta.createdAt, b.meta.createdAt))) {
    const isReplica = task.slot > 0 && task.jobIteration === undefined
    if (isReplica) lastOfSlot.set(`${task.serviceId}.${task.slot}`, task)
  }
  const found = new Map<string, OwnData>()
  for (const task of lastOfSlot.values()) {
    const { serviceName, serviceLabels } = task
    for (const { path: name, ties } of dataFolders(task)) if (ties !== 'never') found.set(name, { name, serviceName })
    for (const { name, writes, isBind, labels } of dataMounts(task)) {
      const stays = !isBind && labelledToStay(false, labels, serviceLabels) !== false
      if (writes && stays && isHere(name)) found.set(name, { name, serviceName })
    }
  }
  return [...found.values()].sort((a, b) => compareText(a.name, b.name))
}
