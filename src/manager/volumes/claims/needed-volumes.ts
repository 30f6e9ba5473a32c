// Lists the existing volumes that a task needs on its node. Unlike the claims, this includes what readers and jobs need.

import { asItsReplica } from '../../../api/hooks/step-job.ts'
import type { DataMount, SlotSpec } from '../../../api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { newTask } from '../../orchestrator/new-task.ts'
import type { StoreView } from '../../store/types.ts'
import { folderTies, needsFolder } from '../../tasks/folder-ties.ts'
import { isOfGlobalService } from '../../tasks/service-settings.ts'
import { hasEnded, isLive, newest } from '../../tasks/slots.ts'
import { hasLastingSlot, trackedMounts } from '../records/volume-users.ts'
import { slotData } from './slot-data.ts'

/** The volumes of which a mount needs one. Only a reader has a choice, between the volumes of a writer's replicas. */
export type Choice = readonly [Volume, ...Volume[]]

export function neededVolumes(view: StoreView, given: Task): readonly Choice[] {
  const task = asItsReplica(given)
  if (isOfGlobalService(view, task)) return []
  const volumes = trackedMounts(view, task).flatMap((mount): readonly Choice[] => {
    const data = slotData(view, task, mount)
    return data.kind === 'own' ? [[data.volume]] : data.kind === 'found' ? [data.volumes] : []
  })
  const service = view.byName('service', task.serviceName)
  const folders = folderTies(view, task).filter(
    ({ record }) => service && needsFolder(view, service, task.slot, record),
  )
  return [...volumes, ...folders.map(({ record }): Choice => [record])]
}

/** If the task belongs to a job: the volumes under the mount's name that existing services have claimed. */
export function volumesOfOthers(view: StoreView, task: Task, { name, isBind }: DataMount): readonly Volume[] {
  if (isBind || task.standsFor || hasLastingSlot(view, task) || !view.get('service', task.serviceId)?.jobStatus)
    return []
  const isOfOther = ({ slots, storage }: Volume): boolean =>
    storage !== 'shared' && slots.some(({ service }) => service !== task.serviceName && view.byName('service', service))
  return view.volumesNamed(name).filter(isOfOther)
}

/**
 * The slot's live task with the placement rules that its successor would have or, if the slot has none, a made-up task. undefined if the
 * service does not exist.
 */
export function taskOfSlot(
  view: StoreView,
  { serviceId, slot }: Pick<SlotSpec, 'serviceId' | 'slot'>,
): Task | undefined {
  const service = view.get('service', serviceId)
  if (!service) return undefined
  const live = newest(view.tasksOfSlot(serviceId, slot).filter((task) => isLive(task) && !hasEnded(task)))
  const { TaskTemplate, Labels: serviceLabels = {} } = service.spec
  if (live) return { ...live, spec: { ...live.spec, Placement: TaskTemplate?.Placement ?? {} }, serviceLabels }
  const request = { id: serviceId, slot, nodeId: '', desiredState: 'shutdown', origin: { kind: 'replica' } } as const
  return newTask(service, undefined, request, 0)
}
