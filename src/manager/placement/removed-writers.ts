// A new writer gets no node while a task of a removed service may still write to the same place on shared storage, because the two may be
// one program under two names. On a node's own disk, the worker keeps them apart (worker/volumes/conflicting-writer.ts).

import { overlaps } from '../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { writtenPlaces } from '../../api/mounts/written-places.ts'
import type { Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isRefused } from '../tasks/refused-node.ts'
import { isDown, mayRun } from '../tasks/slots.ts'
import type { Waiting } from './dependencies.ts'

/**
 * The wait ends when the old task has ended, or its node is down without being refused. A service that already writes to the place does not wait: it shared the
 * place with the removed service, and does not replace it.
 * @param waiting the tasks of one service that need a node
 */
export function removedWriterWait(view: StoreView, waiting: readonly Task[]): Waiting | undefined {
  const added = waiting.filter(({ origin }) => origin?.kind !== 'restart')
  const wanted = new Set(added.flatMap((task) => placesOf(view, task)))
  if (wanted.size === 0) return undefined
  for (const task of view.tasksOfService(added[0]!.serviceId).filter(mayRun))
    for (const place of placesOf(view, task)) wanted.delete(place)
  for (const other of wanted.size > 0 ? view.list('task') : []) {
    if (!mayRun(other) || view.get('service', other.serviceId)) continue
    const node = view.get('node', other.nodeId)
    if (!node || (isDown(node) && !isRefused(node))) continue
    const isLocal = (path: string): boolean => ['local', 'special'].includes(node.description.BindSources?.[path] ?? '')
    const place = [...wanted].find((own) =>
      placesOf(view, other).some((one) => overlaps(one, own) && !isLocal(one) && !isLocal(own)),
    )
    if (place === undefined) continue
    const Name = other.serviceName
    return {
      text: `waiting for service ${Name} to stop, which is removed but still writes to ${place}`,
      wait: { For: 'services', Services: [{ Name, Until: 'stopped' }] },
      services: [Name],
    }
  }
  return undefined
}

/** The written paths and volumes that several nodes may reach. Only a node knows a plugin's scope, or the options of an external volume. */
function placesOf(view: StoreView, task: Task): readonly string[] {
  const volumes = dataMounts(task).filter(
    ({ name, storage, writes, isBind }) =>
      writes && !isBind && (storage === 'fixed' || view.volumesNamed(name).some((one) => one.storage === 'shared')),
  )
  return [...writtenPlaces(task), ...volumes.map(({ name }) => name)]
}
