// Notes the `VOLUME`s in which a service has a database, and gives their mounts to the tasks that have begun without them. The surveyor then
// claims the volumes. The controller's keys are service ids.

import { isDeepStrictEqual } from 'node:util'
import { databaseVolumesOf, withDatabaseVolumes } from '../../api/mounts/database-volumes.ts'
import type { Service, Task } from '../../api/objects.ts'
import { slotVolumeName } from '../../api/volumes/project-names.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { keepsDatabases, nextDatabaseVolumes, reportedVolume } from '../tasks/database-volumes.ts'
import { hasEnded, isRunning } from '../tasks/slots.ts'
import { askToFollow } from './moves/moves.ts'

export class DatabaseVolumeKeeper implements Controller {
  readonly name = 'database volume keeper';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const { id } of view.list('service')) yield id
  }

  affected({ old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    const ifKnown = (service: Service | undefined): readonly string[] => (service?.databaseVolumes ? [service.id] : [])
    if (next?.kind === 'task')
      return reportedVolume(next) ? [next.serviceId] : ifKnown(view.get('service', next.serviceId))
    if (next?.kind === 'service' && old?.kind === 'service')
      return old.specVersion === next.specVersion ? ifKnown(next) : [next.id]
    if (next?.kind === 'volume' && next.move)
      return next.slots.flatMap(({ service }) => ifKnown(view.byName('service', service)))
    if (next?.kind === 'cluster' && old?.kind === 'cluster' && old.featureLevel !== next.featureLevel)
      return view.list('service').map(({ id }) => id)
    return []
  }

  reconcile(view: StoreView, serviceId: string, { nowMs }: ReconcileContext): Decision {
    const service = view.get('service', serviceId)
    if (!service || !keepsDatabases(view, service)) return { transactions: [] }
    const databaseVolumes = nextDatabaseVolumes(view, service)
    if (!isDeepStrictEqual(databaseVolumes, service.databaseVolumes))
      return { transactions: [[updateTo({ ...service, databaseVolumes })]] }
    const tasks = databaseVolumes ? view.tasksOfService(serviceId).filter((task) => !hasEnded(task)) : []
    const transactions = tasks.map((task) => withMounts(service, task) ?? endForMove(view, task, nowMs))
    return { transactions: transactions.filter(({ length }) => length > 0) }
  }
}

/** A task of another image may have no such `VOLUME`, so only its own report counts. */
function withMounts(service: Service, task: Task): Transaction | undefined {
  const hasSameImage = task.spec.ContainerSpec?.Image === service.spec.TaskTemplate?.ContainerSpec?.Image
  const paths = (service.databaseVolumes?.paths ?? []).filter((path) =>
    task.status.databaseTarget ? path === reportedVolume(task) : hasSameImage,
  )
  const spec = withDatabaseVolumes(task.spec, task.serviceName, service.spec.Labels, paths)
  return spec === task.spec ? undefined : [updateTo({ ...task, spec })]
}

/** The named volume gets the data of a running task only at that task's end, so a move could never begin to copy. */
function endForMove(view: StoreView, task: Task, nowMs: number): Transaction {
  const awaited = databaseVolumesOf(task.spec.ContainerSpec)
    .map(({ Source = '' }) => view.volumeAt(task.nodeId, slotVolumeName(Source, task.slot)))
    .find((volume) => volume?.move && volume.presence === 'expected')
  return awaited && isRunning(task) ? askToFollow(view, [awaited], [task], false, nowMs) : []
}
