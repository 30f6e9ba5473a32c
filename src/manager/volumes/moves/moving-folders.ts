// Finds what goes along when a user moves a folder: the folders that have files in common with it, the other data of the replicas that
// claim any of them, and the tasks that bind them. Only the outermost folders are transferred, but all records change their node.

import { bindSources, isWithin } from '../../../api/mounts/bind-sources.ts'
import { dataFolders } from '../../../api/mounts/data-folders.ts'
import { isMovableFolder } from '../../../api/mounts/movable-folder.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { StoreView } from '../../store/types.ts'
import { writesTo } from '../../tasks/bind-data.ts'
import { nodeSuitsTask } from '../../tasks/constraint.ts'
import { folderTies, hasFolder } from '../../tasks/folder-ties.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { isJob, isOfGlobalService } from '../../tasks/service-settings.ts'
import { isLive, mayRun } from '../../tasks/slots.ts'
import { usesFolder } from '../../tasks/stored-folders.ts'
import { groupOf, isLeft, namesOf, tasksMounting, usersOf, type VolumeGroup } from '../records/volume-users.ts'
import { movingGroup } from './moving-group.ts'

/** All records that `volume move` takes to the node with the named one, sorted by id. */
export function movingFolders(view: StoreView, named: Volume, toNodeId: string): VolumeGroup {
  const found = new Set([named])
  for (const volume of found) {
    const others = [
      ...movingGroup(view, groupOf(view, volume)).volumes,
      ...sharingFiles(view, volume),
      ...dataOfClaimants(view, volume, toNodeId),
    ]
    for (const other of others) found.add(other)
  }
  return [...found].sort((a, b) => compareText(a.id, b.id)) as [Volume, ...Volume[]]
}

export function foldersOf(volumes: readonly Volume[]): readonly Volume[] {
  return volumes.filter(({ spec }) => isFolder(spec.Name))
}

/** The folders that lie in no other. Of several names for one path, the first counts. */
export function outermostFolders(volumes: readonly Volume[]): readonly Volume[] {
  const folders = foldersOf(volumes)
  return folders.filter(
    (folder, at) => !folders.some((other, before) => liesIn(folder, other) && (before < at || !liesIn(other, folder))),
  )
}

/** The records of a moving group whose files are transferred. */
export function transferred(group: VolumeGroup): VolumeGroup {
  const outermost = outermostFolders(group)
  return group.filter((one) => !isFolder(one.spec.Name) || outermost.includes(one)) as [Volume, ...Volume[]]
}

/** The part of a group that gets copies. A folder gets none; if there is nothing else, the group says so as a whole. */
export function copiedPart(group: VolumeGroup): VolumeGroup {
  const [first, ...rest] = group.filter(({ spec }) => !isFolder(spec.Name))
  return first ? [first, ...rest] : group
}

/** The records on the node whose folders have files in common with this one. */
export function overlapping(view: StoreView, nodeId: string, folder: Volume): readonly Volume[] {
  if (!isFolder(folder.spec.Name)) return []
  return foldersOf(view.volumesOfNode(nodeId)).filter((other) => liesIn(other, folder) || liesIn(folder, other))
}

/** The records that cannot stay on the folder's node without it: those inside it, and those around it that have a replica's data. */
export function sharingFiles(view: StoreView, folder: Volume): readonly Volume[] {
  const isData = ({ spec, slots }: Volume): boolean =>
    slots.some(({ service: name, slot }) => {
      const service = view.byName('service', name)
      const folders = service && dataFolders(slotOf(service, slot), view.cluster()?.spec.Labels)
      return folders?.some(({ path, ties }) => ties !== 'never' && path === pathOfFolder(spec.Name)) ?? true
    })
  return overlapping(view, folder.nodeId, folder).filter((other) => liesIn(other, folder) || isData(other))
}

/** As `tasksMounting`, but for a folder also the tasks that bind a part of it, or write to a parent. */
export function tasksOnGroup(
  view: StoreView,
  nodeId: string,
  group: VolumeGroup,
  how: 'any' | 'writing' = 'any',
): readonly Task[] {
  const paths = foldersOf(group).map(({ spec }) => pathOfFolder(spec.Name))
  const counts = (task: Task): boolean =>
    mayRun(task) && paths.some((path) => (how === 'any' ? usesFolder : writesTo)(task, path))
  const binding = paths.length > 0 ? view.tasksOfNode(nodeId).filter(counts) : []
  return [...new Set([...tasksMounting(view, nodeId, namesOf(group), how), ...binding])]
}

/**
 * The replicas on the group's node that read one of its folders through a parent, each with that parent. They follow the folder, and the
 * parent stays. A replica that cannot run on the target, or that reads a whole branch of the machine, is there for its node.
 */
export function readersAbove(
  view: StoreView,
  group: VolumeGroup,
  toNodeId: string,
): readonly { readonly task: Task; readonly parent: string }[] {
  const paths = foldersOf(group).map(({ spec }) => pathOfFolder(spec.Name))
  const target = view.get('node', toNodeId)
  if (paths.length === 0 || !target) return []
  const isAbove = (parent: string): boolean =>
    isMovableFolder(parent) &&
    paths.some((path) => isWithin(path, parent)) &&
    !paths.some((path) => isWithin(parent, path))
  return view
    .tasksOfNode(group[0].nodeId)
    .filter((task) => isLive(task) && mayRun(task) && isReplica(view, task) && nodeSuitsTask(target, task))
    .flatMap((task) =>
      bindSources(task).flatMap(({ path, holdsData }) => (!holdsData && isAbove(path) ? { task, parent: path } : [])),
    )
}

export function isReplica(view: StoreView, task: Task): boolean {
  const service = view.get('service', task.serviceId)
  return service !== undefined && !isOfGlobalService(view, task) && !isJob(service.spec) && !service.schedule
}

/** What the slots with a claim on the volume have beside it, and would not find on the target. */
function dataOfClaimants(view: StoreView, volume: Volume, toNodeId: string): readonly Volume[] {
  const target = view.get('node', toNodeId)
  return volume.slots.flatMap(({ service: name, slot }) => {
    const beside = view.volumesOfSlot(name, slot).filter(({ nodeId }) => nodeId === volume.nodeId)
    const service = view.byName('service', name)
    // The next deployment of a removed service needs its data on one node.
    if (!service) return isFolder(volume.spec.Name) ? beside.filter((one) => isLeft(view, one) || one.hadContents) : []
    const spec = slotOf(service, slot)
    if (
      !(isFolder(volume.spec.Name)
        ? writesTo(spec, pathOfFolder(volume.spec.Name))
        : usersOf(view, volume).some((user) => user.service === service))
    )
      return []
    const lacking = folderTies(view, spec).flatMap((tie) =>
      target && hasFolder(view, spec, tie, target) ? [] : tie.record,
    )
    return beside.filter((one) => lacking.includes(one) || usersOf(view, one).some((user) => user.service === service))
  })
}

function liesIn(inner: Volume, outer: Volume): boolean {
  return isWithin(pathOfFolder(inner.spec.Name), pathOfFolder(outer.spec.Name))
}
