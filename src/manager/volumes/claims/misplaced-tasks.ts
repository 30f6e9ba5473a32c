// Finds tasks that run on the wrong data: a writer whose claim has moved to another node, a replica that uses the volume of another replica
// that has left, a replica that borrows a folder although its own is back, and a reader that started before its writer.

import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { nodeInfoOf } from '../../placement/cluster-map.ts'
import { filtersOfSlot, passes } from '../../placement/filters.ts'
import type { StoreView } from '../../store/types.ts'
import { borrowedFolders, folderTies, hasFolder, isOfDatabase } from '../../tasks/folder-ties.ts'
import { isLive, isStarting, mayRun } from '../../tasks/slots.ts'
import { isContested } from '../records/lines.ts'
import { hasLastingSlot, stays, usersOf } from '../records/volume-users.ts'
import { lendersTo, slotData } from './slot-data.ts'

/**
 * A task that belongs on the volume's node and runs elsewhere; undefined if there is none.
 * @param canGather whether a reader's volumes can come together on one node. If not, its successor could run nowhere.
 */
export function misplacedTask(view: StoreView, volume: Volume, canGather: (task: Task) => boolean): Task | undefined {
  const isElsewhere = (task: Task): boolean =>
    isLive(task) && mayRun(task) && task.nodeId !== volume.nodeId && task.leaving?.kind !== 'volume'
  // The claim of any other folder follows a task that has started elsewhere, unless that task borrows.
  const users = usersOf(view, volume).filter(({ service, mount }) => stays(view, service.id, mount, volume))
  for (const { service, slot } of users) {
    for (const task of view.tasksOfSlot(service.id, slot).filter(isElsewhere)) {
      const mount = dataMounts(task).find(({ name, writes }) => writes && name === volume.spec.Name)
      if (mount && !lendersTo(view, task, mount, volume).some(({ nodeId }) => nodeId === task.nodeId)) return task
    }
  }
  if (volume.presence === 'missing' || isContested(view, volume)) return undefined
  const borrower = returningBorrower(view, volume, isElsewhere)
  if (borrower) return borrower
  const sources = new Set([volume.spec.Name, ...users.map(({ mount }) => mount.source)])
  for (const service of new Set([...sources].flatMap((source) => view.servicesMounting(source)))) {
    if (!service.spec.TaskTemplate?.ContainerSpec?.Mounts?.some(({ ReadOnly }) => ReadOnly)) continue
    const tasks = view.tasksOfService(service.id)
    // One reader at a time, because the node may not have room for all.
    const reader = tasks.some(isChanging)
      ? undefined
      : tasks.find((task) => isElsewhere(task) && shouldRead(view, task, volume, canGather))
    if (reader) return reader
  }
  return undefined
}

/** A replica whose own folder can take it again. One of a service at a time, so that the others go on serving. */
function returningBorrower(view: StoreView, folder: Volume, isElsewhere: (task: Task) => boolean): Task | undefined {
  const home = view.get('node', folder.nodeId)
  if (!home || !isFolder(folder.spec.Name) || home.description.MissingDisks?.includes(folder.spec.Name))
    return undefined
  const mayReturn = (task: Task): boolean =>
    borrowedFolders(view, task, task.nodeId).includes(folder) &&
    folderTies(view, task).every((tie) => hasFolder(view, task, tie, home)) &&
    !view.tasksOfService(task.serviceId).some((other) => other.nodeId !== '' && isChanging(other)) &&
    passes(filtersOfSlot(view, task), nodeInfoOf(home, view))
  return usersOf(view, folder)
    .flatMap(({ service, slot }) => view.tasksOfSlot(service.id, slot))
    .find((task) => isElsewhere(task) && mayReturn(task))
}

function isChanging(task: Task): boolean {
  return isStarting(task) || (isLive(task) && task.leaving !== undefined)
}

function shouldRead(view: StoreView, task: Task, volume: Volume, canGather: (task: Task) => boolean): boolean {
  const mount = dataMounts(task).find(({ name, writes }) => !writes && name === volume.spec.Name)
  const node = view.get('node', volume.nodeId)
  if (!mount || !node || !hasLastingSlot(view, task)) return false
  const data = slotData(view, task, mount)
  const wanted = data.kind === 'found' ? data.volumes : data.kind === 'own' ? [data.volume] : []
  if (!wanted.includes(volume) || wanted.some(({ nodeId }) => nodeId === task.nodeId)) return false
  const own = dataMounts(task)
    .flatMap(({ name, writes }) => (writes && view.volumeAt(task.nodeId, name)) || [])
    .filter(({ slots }) => slots.length > 0)
  // All clients of a database would be down for the move. Its next task brings the volumes together.
  if (own.some((one) => isOfDatabase(view, task, one))) return false
  return passes(filtersOfSlot(view, task), nodeInfoOf(node, view)) && (own.length === 0 || canGather(task))
}

/**
 * Whether a replica reads the volume or waits for it. Readers take no claims. So a volume that a job has filled has none, but a drain must
 * still move it for its readers.
 */
export function hasReaders(view: StoreView, volume: Volume): boolean {
  const reads = (task: Task): boolean =>
    dataMounts(task).some((mount) => {
      const data = mount.name === volume.spec.Name && !mount.writes ? slotData(view, task, mount) : undefined
      return data?.kind === 'found' && data.volumes.includes(volume)
    })
  return view
    .servicesMounting(volume.spec.Name)
    .some(({ id }) => view.tasksOfService(id).some((task) => isLive(task) && hasLastingSlot(view, task) && reads(task)))
}
