// Decides which nodes a task's volumes allow: only those that have the data that it needs (claims/slot-data.ts). The task waits while that
// data is unreachable, possibly outdated, or still being written by a stopping task. A slot without data can go anywhere.

import { releaseSteps } from '../../../api/hooks/pre-start.ts'
import { asItsReplica } from '../../../api/hooks/step-job.ts'
import { type DataMount, dataMounts } from '../../../api/mounts/data-mounts.ts'
import type { Node, Task, Volume } from '../../../api/objects.ts'
import { mayWriteBeside } from '../../../api/tasks/write-beside.ts'
import type { Filter } from '../../placement/filter.ts'
import { filtersOfSlot, passes } from '../../placement/filters.ts'
import { NodeInfo } from '../../placement/node-info.ts'
import { joinersFilter } from '../../scheduler/joiner-needs.ts'
import type { VolumeFilter } from '../../scheduler/volume-placement.ts'
import type { StoreView } from '../../store/types.ts'
import { outdatedSide } from '../../tasks/carried-data.ts'
import { nodeSuitsTask } from '../../tasks/constraint.ts'
import { type FolderClaim, folderTies, hasFolder, mayLeave } from '../../tasks/folder-ties.ts'
import { mountSettings } from '../../tasks/mount-settings.ts'
import { isOfGlobalService } from '../../tasks/service-settings.ts'
import { sharedPlacesOf } from '../../tasks/shared-places.ts'
import { isDown, isLive, isReadyAndActive, mayRun } from '../../tasks/slots.ts'
import { usesFolder } from '../../tasks/stored-folders.ts'
import { ambiguityText, restoreWaitText, unheardText, unsurveyedText } from '../advice/wait-texts.ts'
import { claimedBy } from '../claims/binding.ts'
import { lendersTo, type SlotData, slotData } from '../claims/slot-data.ts'
import { nodesInDoubt, unheardNodes } from '../records/history.ts'
import { contestedVolumes, isContested } from '../records/lines.ts'
import { nodeName } from '../records/volume-texts.ts'
import {
  closedNodes,
  folderMount,
  hasLastingSlot,
  isInTransit,
  isLost,
  isSlotOf,
  mountedNames,
  stays,
  trackedMounts,
  volumeOfSlot,
} from '../records/volume-users.ts'
import { isRestoring, type Restoring } from '../restores/restores.ts'
import { excludedData } from './excluded-data.ts'
import { foldersInMotion, followedFolder } from './moved-folders.ts'

interface Tie {
  readonly volume: Volume
  readonly nodeIds: readonly string[]
}

/**
 * The placement filter for the task's volumes; undefined if the task has no local data.
 * @param others the task's other placement filters
 */
export function volumeFilter(view: StoreView, given: Task, others: readonly Filter[]): VolumeFilter | undefined {
  const task = asItsReplica(given)
  const mounts = trackedMounts(view, task)
  const folders = restoredFolders(view, task)
  const excluded = excludedData(view, given)
  const own = task.nodeId ? [] : folderTies(view, task)
  const replaced = [...folders, ...foldersInMotion(view, task)]
  const followed = followedFolder(view, task)
  const outdated = outdatedSide(view, task)
  if (mounts.length + replaced.length + own.length === 0 && !excluded && !followed && !outdated) return undefined
  const closed = new Set([...mounts.flatMap(({ name }) => closedFor(view, name)), ...replaced.flatMap(closedNodes)])
  const ties: Tie[] = []
  let preferredNodeId: string | undefined
  let waitText = outdated ? `this version of the service mounts ${outdated}: run \`swarmctl up\`` : excluded?.text
  // A task that already has a node is not tied to its data here, because the orchestrator or the rebalancer has chosen that node.
  for (const mount of task.nodeId ? [] : mounts) {
    const data = slotData(view, task, mount)
    waitText ??= reasonToWait(view, task, mount, data, others)
    if (data.kind === 'none') {
      preferredNodeId ??= data.preferredNodeId
      for (const nodeId of takenFrom(view, task, mount)) closed.add(nodeId)
    } else if (data.kind === 'own')
      ties.push({ volume: data.volume, nodeIds: nodesFor(view, task, mount, data.volume, others) })
    else if (data.kind === 'found')
      ties.push({ volume: data.volumes[0], nodeIds: nodesWithFound(view, task, mount, data.volumes) })
    // A task that is not tied to its volume still prefers the node on which its `pre_start` steps have written.
    else if (releaseSteps(task.serviceLabels).length > 0)
      preferredNodeId ??= volumeOfSlot(view, task, mount.name)?.nodeId
  }
  for (const tie of own) {
    ties.push({ volume: tie.record, nodeIds: nodesForFolder(view, task, tie, others) })
    // Equal contents on another node may be about to change.
    preferredNodeId ??= tie.record.nodeId
  }
  if (followed && ties.length === 0) ties.push({ volume: followed, nodeIds: usableNodes(view, [followed]) })
  const awaited =
    ties.length === 0 ? (awaitedRestore(view, task, mounts) ?? awaitedFolder(view, task, folders)) : undefined
  if (awaited) waitText ??= restoreWaitText(view, awaited)
  ties.sort(
    (a, b) => a.nodeIds.length - b.nodeIds.length || Number(isLost(view, b.volume)) - Number(isLost(view, a.volume)),
  )
  const broken = (nodeId: string): Volume | undefined => ties.find(({ nodeIds }) => !nodeIds.includes(nodeId))?.volume
  const rivalOn = rivalWriters(view, task, mounts)
  return {
    needed: ties.map(({ volume }) => volume),
    waitText,
    preferredNodeId,
    rivalOn,
    check: ({ node }) => waitText === undefined && !closed.has(node.id) && !broken(node.id) && !rivalOn(node.id),
    what: 'volume not available',
    explain: (nodes) => `volume not available on ${nodes} ${nodes === 1 ? 'node' : 'nodes'}`,
    detail: ({ node }) => {
      const [volume, rival] = [broken(node.id), rivalOn(node.id)]
      if (waitText) return waitText
      if (!volume && rival)
        return `the task ${rival.serviceName}.${rival.slot || rival.id} ${isLive(rival) ? '' : 'still '}writes to it`
      if (!volume || isInTransit(volume))
        return 'its volume of that name is being moved, is in doubt, or has its one writer'
      if (volume.nodeId === node.id && volume.presence !== 'missing')
        return `${volume.spec.Name} may not be the newest data`
      return `${volume.spec.Name} ${volume.presence === 'missing' ? 'was removed from' : 'is on'} node ${nodeName(view, volume.nodeId)}`
    },
    dependsOnTasks: true,
  }
}

/** All placement filters of the task, including the one for its volumes. */
export function filtersWithVolumes(view: StoreView, task: Task): readonly Filter[] {
  const others = [...filtersOfSlot(view, task), ...joinersFilter(view, task, { volumeFilter })]
  const own = volumeFilter(view, task, others)
  return own ? [...others, own] : others
}

/**
 * A lost volume that is being restored, and that no claim makes the task wait for: no slot claims it, or the task is that of a global
 * service. A task that has no data of its own must not start on an empty volume of that name meanwhile.
 */
function awaitedRestore(view: StoreView, task: Task, mounts: readonly DataMount[]): Restoring | undefined {
  const isAwaited = (volume: Restoring): boolean => {
    const { isForLoss } = volume.restore
    if ((volume.slots.length > 0 && !(isForLoss && isOfGlobalService(view, task))) || !isLost(view, volume))
      return false
    return !task.nodeId || mayComeTo(view, volume, task.nodeId)
  }
  return mounts
    .filter(({ name }) => !volumeOfSlot(view, task, name))
    .flatMap(({ name }) => view.volumesNamed(name).filter(isRestoring))
    .find(isAwaited)
}

/** The folders that are being restored and that the task uses, whether its own service has them backed up or not. */
function restoredFolders(view: StoreView, task: Task): readonly Restoring[] {
  return view
    .movingVolumes()
    .filter(isRestoring)
    .filter(({ spec }) => usesFolder(task, spec.Name))
}

/**
 * A replica that shared the folder waits for its restore, and so does a global task on a node that may get it. Otherwise the task would
 * create a new folder, which would take the place of the restored one.
 */
function awaitedFolder(view: StoreView, task: Task, folders: readonly Restoring[]): Restoring | undefined {
  const isTracked = (name: string): boolean => trackedMounts(view, task).some((mount) => mount.name === name)
  const isUser = (folder: Restoring): boolean =>
    folder.slots.some((claim) => isSlotOf(task, claim)) ||
    (isOfGlobalService(view, task) &&
      mountedNames(task).some(({ name, writes }) => writes && name === folder.spec.Name) &&
      mayComeTo(view, folder, task.nodeId))
  return folders.find(
    (folder) => !isTracked(folder.spec.Name) && (folder.move || isLost(view, folder)) && isUser(folder),
  )
}

function mayComeTo(view: StoreView, { restore: { toNodeId }, spec }: Restoring, nodeId: string): boolean {
  return toNodeId === nodeId || (toNodeId === '' && !view.volumeAt(nodeId, spec.Name))
}

function closedFor(view: StoreView, name: string): readonly string[] {
  const namesakes = view.volumesNamed(name)
  const inDoubt = namesakes.filter((volume) => volume.slots.length > 0 && nodesInDoubt(view, volume).length > 0)
  return [
    ...namesakes.flatMap(closedNodes),
    ...[...inDoubt, ...contestedVolumes(view, name)].map(({ nodeId }) => nodeId),
  ]
}

/**
 * Why a writer without a claim must wait: a node that has not reported since the restore may have its data, a new node may have another
 * replica's, or several nodes have data of that name. undefined if the task need not wait.
 */
function reasonToWait(
  view: StoreView,
  task: Task,
  { name, writes }: DataMount,
  data: SlotData,
  others: readonly Filter[],
): string | undefined {
  if (!writes || data.kind === 'any' || data.kind === 'own') return undefined
  const isKnown = data.kind === 'found' && (data.volumes[0].slots.length > 0 || !hasLastingSlot(view, task))
  const [silent] = isKnown ? [] : unheardNodes(view)
  if (silent) return unheardText(view, silent.id, name)
  if (data.kind === 'ambiguous') return ambiguityText(view, data.volumes)
  const joined = data.kind === 'none' ? unsurveyedNode(view, name, others) : undefined
  return joined && unsurveyedText(view, joined.id, name)
}

/**
 * A machine that joins again brings its volumes along, and no record shows them before its first survey. A slot that looks for a new volume
 * meanwhile could write to another replica's data there. It waits, because on one of the other nodes it might have to share a volume.
 */
function unsurveyedNode(view: StoreView, name: string, others: readonly Filter[]): Node | undefined {
  const namesakes = view.volumesNamed(name)
  const mayBring = (node: Node): boolean =>
    node.awaitsSurvey === true && namesakes.some(({ meta }) => meta.createdAt < node.meta.createdAt)
  if (namesakes.length === 0) return undefined
  return view.list('node').find((node) => mayBring(node) && isReadyAndActive(node) && isOpen(node, others))
}

/**
 * The nodes on which another replica has claimed a single-writer volume of this name. The task must not use such a volume, even while that
 * replica is not running.
 */
function takenFrom(view: StoreView, task: Task, mount: DataMount): readonly string[] {
  if (!mount.writes) return []
  const isOthers = (volume: Volume): boolean =>
    mountSettings(view, task.serviceId, mount, volume).hasOneWriter &&
    volume.slots.some(({ service }) => service === task.serviceName)
  return view.volumesNamed(mount.name).flatMap((volume) => (isOthers(volume) ? [volume.nodeId] : []))
}

function usableNodes(view: StoreView, volumes: readonly Volume[]): readonly string[] {
  const isUsable = (volume: Volume): boolean =>
    volume.presence !== 'missing' &&
    !isInTransit(volume) &&
    !isContested(view, volume) &&
    nodesInDoubt(view, volume).length === 0
  return volumes.filter(isUsable).map(({ nodeId }) => nodeId)
}

/**
 * Two volumes that a slot has written since the backup count as diverged only when it claims one of them. So the task must not start
 * together with such a claim. Its slot claims the volume while it waits, and the user is then asked to choose.
 */
function nodesWithFound(view: StoreView, task: Task, mount: DataMount, volumes: readonly Volume[]): readonly string[] {
  const claims = mount.writes && hasLastingSlot(view, task)
  return usableNodes(view, claims ? volumes.filter((one) => !isContested(view, claimedBy(view, task, one))) : volumes)
}

function nodesFor(
  view: StoreView,
  task: Task,
  mount: DataMount,
  own: Volume,
  others: readonly Filter[],
): readonly string[] {
  const isHome = isOpen(view.get('node', own.nodeId), others) && own.presence !== 'missing'
  const lenders = isHome ? [] : usableNodes(view, lendersTo(view, task, mount, own))
  return lenders.length > 0 ? lenders : usableNodes(view, [own])
}

/** A replica borrows the folder of another only if its node is gone or closed to it, and no node with the same files can take it. */
function nodesForFolder(view: StoreView, task: Task, tie: FolderClaim, others: readonly Filter[]): readonly string[] {
  const { record } = tie
  const same = view.list('node').filter((node) => node.id !== record.nodeId && hasFolder(view, task, tie, node))
  const home = view.get('node', record.nodeId)
  const isAway = !home || isDown(home) || home.spec.Availability === 'drain' || !nodeSuitsTask(home, task)
  const mayBorrow = isAway && !mayLeave(view, task, record) && !same.some((node) => isOpen(node, others))
  const own = mayBorrow ? nodesFor(view, task, folderMount(record), record, others) : usableNodes(view, [record])
  return [...own, ...same.map(({ id }) => id)]
}

/** A node's state is `unknown` for a moment after an election. That is no reason to borrow the volume of another replica. */
function isOpen(node: Node | undefined, filters: readonly Filter[]): boolean {
  const lasting = filters.filter(({ dependsOnTasks }) => !dependsOnTasks)
  return node !== undefined && (node.status.state === 'unknown' || passes(lasting, new NodeInfo(node)))
}

/**
 * Returns a function that finds a task on a node that must not write at the same time as this one. The worker enforces the same rule for
 * containers that the managers no longer track (worker/volumes/conflicting-writer.ts).
 */
function rivalWriters(view: StoreView, task: Task, mounts: readonly DataMount[]): (nodeId: string) => Task | undefined {
  const written = mounts.filter((mount) => mount.writes && !mount.isBind)
  return (nodeId) => {
    for (const mount of written) {
      const volume = view.volumeAt(nodeId, mount.name)
      if (!volume) continue
      const { hasOneWriter } = mountSettings(view, task.serviceId, mount, volume)
      const isRival = (other: Task): boolean => {
        const isOwnService = other.serviceId === task.serviceId
        // The previous task of the same slot does not block this one, which only pulls its image until the orchestrator lets it start.
        if (isOwnService && other.slot === task.slot && (task.desiredState === 'ready' || isLive(other))) return false
        if (hasOneWriter || other.soleWriterOf?.includes(mount.name)) return true
        const isStopping = !isLive(other) || !view.get('service', other.serviceId)
        return (
          isStopping &&
          (!isOwnService || other.slot === task.slot || other.desiredState === 'remove') &&
          stays(view, task.serviceId, mount, volume) &&
          !mayWriteBeside(task, { ...other, sharedPlaces: sharedPlacesOf(view, other) }, mount.name)
        )
      }
      const writes = (other: Task): boolean => dataMounts(other).some((one) => one.writes && one.name === mount.name)
      const rival = view
        .tasksOfNode(nodeId)
        .find((other) => other.id !== task.id && mayRun(other) && isRival(other) && writes(other))
      if (rival) return rival
    }
    return undefined
  }
}
