// Finds what has to move with a group of volumes. A group (records/volume-users.ts) has the volumes that replicas write. Readers and jobs
// take no claims, but need their volumes on one node too, so a move takes those along. Copies are not affected: they keep their own
// schedules.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { nodeInfoOf } from '../../placement/cluster-map.ts'
import type { StoreView } from '../../store/types.ts'
import { isJob } from '../../tasks/service-settings.ts'
import { isLive } from '../../tasks/slots.ts'
import { withFolders } from '../../tasks/stored-folders.ts'
import { admitsAll, hasRoomForAll } from '../claims/companion-nodes.ts'
import { companionsOf } from '../claims/companions.ts'
import { neededVolumes, taskOfSlot } from '../claims/needed-volumes.ts'
import { groupOf, usersOf, type VolumeGroup } from '../records/volume-users.ts'

export interface MovingGroup {
  readonly volumes: VolumeGroup
  /** one task for each slot that needs the volumes; a slot without a live task has a made-up one that is not live */
  readonly tasks: readonly Task[]
}

export function movingGroup(view: StoreView, group: VolumeGroup): MovingGroup {
  const volumes = new Set(group)
  const tasks = new Map<string, Task>()
  // Nodes list no folders, so the record of one stays `expected`.
  const isHere = ({ nodeId, move, presence, spec }: Volume): boolean =>
    nodeId === group[0].nodeId && !move && (presence === 'present' || isFolder(spec.Name))
  const add = (task: Task): void => {
    const needed = neededVolumes(view, task).flat()
    // A companion whose data is elsewhere has no need to follow.
    if (needed.length > 0 && !needed.some(isHere)) return
    tasks.set(serviceAndSlot(task), task)
    for (const volume of needed.filter(isHere)) for (const one of groupOf(view, volume)) volumes.add(one)
  }
  const services = new Set<string>()
  for (const volume of volumes) {
    for (const task of tasksNeeding(view, volume)) {
      add(task)
      if (services.has(task.serviceName)) continue
      for (const slot of companionsOf(view, task)) {
        services.add(slot.serviceName)
        const companion = taskOfSlot(view, slot)
        if (companion) add(companion)
      }
    }
  }
  const sorted = [...volumes].sort((a, b) => compareText(a.id, b.id)) as [Volume, ...Volume[]]
  return { volumes: sorted, tasks: [...tasks.values()] }
}

/**
 * Whether the node meets the constraints of all the tasks, and has room for those that are live.
 * @param restored what restores bring to the node, which may be the sources of the tasks' bind mounts
 */
export function suitsAll(
  view: StoreView,
  tasks: readonly Task[],
  nodeId: string,
  restored: readonly Volume[] = [],
): boolean {
  const node = view.get('node', nodeId)
  if (!node || !tasks[0]) return node !== undefined
  // After an election, a node's state is unknown until it has connected.
  const status = node.status.state === 'unknown' ? ({ ...node.status, state: 'ready' } as const) : node.status
  const info = nodeInfoOf({ ...withFolders(node, restored), status }, view)
  const distinct = [...new Map(tasks.map((task) => [serviceAndSlot(task), task])).values()]
  return admitsAll(tasks[0], distinct)(info) && hasRoomForAll(view, distinct.filter(isLive))(info)
}

/** One task for each slot that needs the volume, whether the slot has a claim on it or not. */
export function tasksNeeding(view: StoreView, volume: Volume): readonly Task[] {
  const sources = new Set([volume.spec.Name, ...usersOf(view, volume).map(({ mount }) => mount.source)])
  const services = new Set([...sources].flatMap((source) => view.servicesMounting(source)))
  return [...services].flatMap(({ id: serviceId, spec }) => {
    const live = view.tasksOfService(serviceId).flatMap((task) => (isLive(task) ? task.slot : []))
    const slots = live.length > 0 ? new Set(live) : [isJob(spec) ? 0 : 1]
    const tasks = [...slots].flatMap((slot) => taskOfSlot(view, { serviceId, slot }) ?? [])
    return tasks.filter((task) => neededVolumes(view, task).some((choice) => isChosen(choice, task, volume)))
  })
}

/** A reader with a choice needs the volume of the node that it runs on. */
function isChosen(choice: readonly Volume[], task: Task, volume: Volume): boolean {
  return choice.includes(volume) && !choice.some((other) => other !== volume && other.nodeId === task.nodeId)
}

function serviceAndSlot({ serviceId, slot }: Task): string {
  return `${serviceId}/${slot}`
}
