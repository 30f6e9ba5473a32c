// Ties a replica to its volume of changed project files, once its node has reported some (api/mounts/written-volume.ts). A successor that
// has gone to another node meanwhile gets the mount too, and so counts as misplaced. The controller's keys are service ids.

import { isDeepStrictEqual } from 'node:util'
import { keptMounts } from '../../api/mounts/written-files.ts'
import {
  hasWrittenVolume,
  withWrittenVolume,
  writerOf,
  writtenVolumeMount,
  writtenVolumeName,
} from '../../api/mounts/written-volume.ts'
import type { Service, Task } from '../../api/objects.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { hasEnded } from '../tasks/slots.ts'
import { withWrittenSlots } from '../tasks/written-slots.ts'
import { bindVolumes, updated } from './claims/binding.ts'
import { volumeOfSlot } from './records/volume-users.ts'

export class WrittenVolumeKeeper implements Controller {
  readonly name = 'written volume keeper';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const { id } of view.list('service')) yield id
  }

  affected({ old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    if (next?.kind === 'task') return isNews(next) ? [next.serviceId] : []
    if (next?.kind === 'service' && old?.kind === 'service')
      return old.specVersion !== next.specVersion || next.writtenSlots ? [next.id] : []
    const volume = old && next ? undefined : (old ?? next)
    const writer = volume?.kind === 'volume' && writerOf(volume.spec.Name)
    const service = writer && view.byName('service', writer.serviceName)
    return service ? [service.id] : []
  }

  reconcile(view: StoreView, serviceId: string, context: ReconcileContext): Decision {
    const service = view.get('service', serviceId)
    if (!service) return { transactions: [] }
    const tasks = view.tasksOfService(serviceId)
    const reporter = tasks.find(isNews)
    const claim = reporter ? claimFor(view, reporter, context) : []
    if (claim.length > 0) return { transactions: [claim] }
    const noted = withWrittenSlots(view, service)
    if (noted !== service) return { transactions: [[updateTo(noted)]] }
    const tied = tasks.filter((task) => !hasEnded(task) && service.writtenSlots?.includes(task.slot))
    return { transactions: [...tied.map(withMount), targetChanges(view, service)].filter(({ length }) => length > 0) }
  }
}

/** A report counts once. Otherwise an old task would bring back the record of a volume that the user has removed. */
function isNews({ status, spec }: Task): boolean {
  return status.hasWrittenFiles === true && !hasWrittenVolume(spec.ContainerSpec)
}

/** When the service is gone, only this tells the files that it still had from those that the user has given up. */
function targetChanges(view: StoreView, { spec, writtenSlots = [] }: Service): Transaction {
  const keptTargets = keptMounts(spec.TaskTemplate?.ContainerSpec, spec.Labels).map(({ path }) => path)
  return writtenSlots
    .flatMap((slot) => view.volumesNamed(writtenVolumeName({ serviceName: spec.Name ?? '', slot })))
    .filter((volume) => !isDeepStrictEqual(volume.keptTargets, keptTargets))
    .map((volume) => updated(volume, { keptTargets }))
}

/** The surveyor claims only for tasks that run, and this one may have written just before its end. */
function claimFor(view: StoreView, task: Task, context: ReconcileContext): Transaction {
  const mounting = withMount(task)
  if (mounting.length === 0 || volumeOfSlot(view, task, writtenVolumeName(task))) return mounting
  const spec = { ContainerSpec: { ...task.spec.ContainerSpec, Mounts: [writtenVolumeMount(task, task.serviceLabels)] } }
  return [...mounting, ...bindVolumes(view, { ...task, spec }, task.nodeId, context).changes]
}

function withMount(task: Task): Transaction {
  const spec = withWrittenVolume(task.spec, task.standsFor ?? task, task.serviceLabels)
  return spec === task.spec ? [] : [updateTo({ ...task, spec })]
}
