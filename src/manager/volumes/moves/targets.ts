// Decides whether volumes can leave their node, and which nodes can take them: a target has to be able to run the volumes' tasks.

import { awaitsMove } from '../../../api/kinds/groups.ts'
import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { taskSpecOf } from '../../../api/mounts/database-volumes.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Task, Volume } from '../../../api/objects.ts'
import { VOLUMES_LABEL } from '../../../api/volumes/labels.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { type NewTask, newTask } from '../../orchestrator/new-task.ts'
import { nodeInfoOf } from '../../placement/cluster-map.ts'
import { refusalOf, sharedFilters, withHome } from '../../placement/filters.ts'
import { asAssigned, rankNodes } from '../../scheduler/rank-nodes.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { unchanged } from '../../store/unchanged.ts'
import { folderTies, hadContents, hasFolder } from '../../tasks/folder-ties.ts'
import { isOfGlobalService } from '../../tasks/service-settings.ts'
import { isDown, isLive, newest } from '../../tasks/slots.ts'
import { withFolders } from '../../tasks/stored-folders.ts'
import { bySeniority } from '../claims/seniority.ts'
import { isUnheard, nodesInDoubt } from '../records/history.ts'
import { isContested } from '../records/lines.ts'
import { nodeName } from '../records/volume-texts.ts'
import {
  closedNodes,
  groupOfTask,
  isInService,
  isSlotOf,
  namesOf,
  stays,
  tasksMounting,
  usersOf,
  type VolumeGroup,
  type VolumeUser,
} from '../records/volume-users.ts'
import { folderObstacle, namedOnlyText } from './folder-obstacles.ts'
import { foldersOf, isReplica, outermostFolders, readersAbove, tasksOnGroup } from './moving-folders.ts'

/** The size of a group of volumes is limited, because one transaction must change all its records. */
const MAX_GROUP_SIZE = 32
const UNHEARD = 'has not reported its volumes since the restore'

/** Why a node cannot take volumes. Nodes that fail alike have the same `reason`; `detail` is about the one node. */
export interface TargetRefusal {
  readonly reason: string
  readonly detail?: string
}

export function refusalText(refusal: TargetRefusal | undefined): string {
  return refusal?.detail ? `${refusal.reason} (${refusal.detail})` : (refusal?.reason ?? '')
}

/** Why the node cannot send or receive volumes; empty if it can. A node whose state is unknown passes, because it is about to connect. */
export function nodeObstacle(node: Node | undefined): string {
  if (!node) return 'it was removed from the cluster'
  if (isDown(node)) return 'it is down'
  return node.description.VolumeProblem ?? 'it has not reported on its volumes yet'
}

/**
 * The names of the ready nodes that this node cannot reach over the overlay networks. That does not hinder a transfer, but it would hinder
 * the traffic of tasks that move to this node.
 */
export function cutPeers(view: StoreView, nodeId: string): readonly string[] {
  const ids = new Set(view.get('node', nodeId)?.dataPath?.brokenPaths?.map((path) => path.nodeId))
  return [...ids].flatMap((id) => (view.get('node', id)?.status.state === 'ready' ? nodeName(view, id) : [])).sort()
}

/** Why the volumes cannot be copied from their node; empty if they can. Only a backup and a move that names a folder read folders. */
export function sourceObstacle(
  view: StoreView,
  group: VolumeGroup,
  purpose: 'copy' | 'backup' | 'by name' = 'copy',
): string {
  const [{ nodeId }] = group
  const obstacle = nodeObstacle(view.get('node', nodeId))
  if (obstacle) return `node ${nodeName(view, nodeId)} cannot send it: ${obstacle}`
  if (group.length > MAX_GROUP_SIZE)
    return `its tasks use ${group.length} volumes together, and the limit is ${MAX_GROUP_SIZE}`
  for (const volume of group) {
    const { spec, storage, presence, restore } = volume
    if (restore) return `${spec.Name} is being restored`
    if (isFolder(spec.Name) && purpose === 'copy') return namedOnlyText(view, volume)
    if (storage !== 'plain' && !isFolder(spec.Name))
      return `${spec.Name} is not a volume of the driver local without options`
    if (presence === 'missing') return `${spec.Name} is missing on its node`
  }
  const contested = group.find((volume) => isContested(view, volume))
  if (contested) return `other data may be newer than ${contested.spec.Name}: see \`swarmctl volume check\``
  const [silent] = group.flatMap((volume) => nodesInDoubt(view, volume))
  return silent ? `node ${nodeName(view, silent)} ${UNHEARD}` : ''
}

/** Why the node cannot get a copy; empty if it can. */
export function receiverObstacle(view: StoreView, nodeId: string): string {
  return nodeObstacle(view.get('node', nodeId)) || (isUnheard(view, nodeId) ? `it ${UNHEARD}` : '')
}

/**
 * Why the node cannot take the volumes with their tasks; empty if it can.
 * @param hasData true for a recovery, in which the node's existing copy becomes the volume
 */
export function targetObstacle(view: StoreView, group: VolumeGroup, nodeId: string, hasData = false): string {
  return refusalText(targetRefusal(view, group, nodeId, hasData))
}

function targetRefusal(
  view: StoreView,
  group: VolumeGroup,
  nodeId: string,
  hasData: boolean,
  movesFolders = false,
): TargetRefusal | undefined {
  const node = view.get('node', nodeId)
  if (nodeId === group[0].nodeId) return { reason: 'it has the volume already' }
  if (!node || receiverObstacle(view, nodeId)) return { reason: receiverObstacle(view, nodeId) }
  for (const volume of group) {
    const { id, spec, leftBehind } = volume
    // Ignore a volume that is missing from the node, or it would block a recovery there forever.
    const isGone = (other: Volume): boolean =>
      hasData && other.nodeId === nodeId && other.presence === 'missing' && !other.move
    const isClosed = view
      .volumesNamed(spec.Name)
      .some((other) => other.id !== id && !isGone(other) && closedNodes(other).includes(nodeId))
    if (isClosed || leftBehind.some((left) => left.nodeId === nodeId))
      return { reason: `its volume ${spec.Name} is being replaced or renamed` }
    if (movesFolders && isFolder(spec.Name)) continue
    if (isTaken(view, volume, nodeId) || tasksMounting(view, nodeId, [spec.Name], 'writing').length > 0)
      return { reason: `other tasks have their own volume ${spec.Name} there` }
  }
  if (!movesFolders) return tasksRefusal(view, group, node, hasData)
  return tasksRefusal(view, group, withFolders(node, group, true), hasData, followers(view, group, nodeId))
}

/** Why the tasks that use the volumes cannot all run on the node, once it has the data; empty if they can. */
export function tasksObstacle(view: StoreView, volumes: readonly Volume[], node: Node): string {
  return refusalText(tasksRefusal(view, volumes, node, true))
}

function tasksRefusal(
  view: StoreView,
  volumes: readonly Volume[],
  node: Node,
  hasData: boolean,
  tasks = futureTasks(view, volumes),
): TargetRefusal | undefined {
  const nodeId = node.id
  const info = nodeInfoOf({ ...withFolders(node, volumes), status: { ...node.status, state: 'ready' } }, view)
  for (const task of arrivingTasks(view, volumes, nodeId)) info.put(asAssigned(task, nodeId))
  for (const task of tasks) {
    const filters = sharedFilters(view, task)
    const refusal = refusalOf(
      withHome(filters, () => hasData),
      info,
    )
    if (refusal) return { reason: `${task.serviceName} cannot run there: ${refusal.reason}`, detail: refusal.detail }
    info.put(asAssigned(task, nodeId))
  }
  return undefined
}

/**
 * Whether the target node has a volume of the same name that must not be replaced. A volume that only removed replicas claim may be set
 * aside, to make room for a replica that is running or more senior.
 */
function isTaken(view: StoreView, volume: Volume, nodeId: string): boolean {
  const there = view.volumeAt(nodeId, volume.spec.Name)
  if (!there) return false
  const isRunning = (claim: VolumeSlot): boolean => isInService(view, claim)
  const rivals = volume.slots.some(isRunning) ? view.volumesNamed(volume.spec.Name) : [volume]
  const others = rivals.flatMap((other) => (other === there ? [] : other.slots))
  const givesWay = (claim: VolumeSlot): boolean =>
    !isRunning(claim) &&
    others.some((other) => other.service === claim.service && (bySeniority(other, claim) < 0 || isRunning(other)))
  return there.storage !== 'plain' || there.move !== undefined || !there.slots.every(givesWay)
}

/**
 * The tasks that the target node would have to run: one for each live slot that uses the volumes. A service without a live slot gets a
 * made-up task, so that its constraints are checked too.
 */
function futureTasks(
  view: StoreView,
  volumes: readonly Volume[],
  others: readonly Pick<VolumeUser, 'service' | 'slot'>[] = [],
): readonly Task[] {
  const users = [...volumes.flatMap((volume) => usersOf(view, volume)), ...others]
  return [...new Set(users.map(({ service }) => service))].flatMap((service) => {
    const slots = new Set(users.filter((user) => user.service === service).map(({ slot }) => slot))
    const live = [...slots].flatMap((slot) => newest(view.tasksOfSlot(service.id, slot).filter(isLive)) ?? [])
    const { Labels: serviceLabels = {} } = service.spec
    if (live.length > 0) return live.map((task) => ({ ...task, spec: taskSpecOf(service, task.slot), serviceLabels }))
    const request: NewTask = {
      id: service.id,
      slot: service.writtenSlots?.find((slot) => slots.has(slot)) ?? 1,
      nodeId: '',
      desiredState: 'running',
      origin: { kind: 'replica' },
    }
    return newTask(service, undefined, request, 0)
  })
}

/** As `futureTasks`, with the replicas that share a moving folder although it does not tie them. */
function followers(view: StoreView, group: VolumeGroup, toNodeId: string): readonly Task[] {
  const folders = foldersOf(group) as VolumeGroup
  const tasks = [
    ...tasksOnGroup(view, group[0].nodeId, folders),
    ...readersAbove(view, group, toNodeId).map(({ task }) => task),
  ]
  const slots = tasks
    .filter((task) => isLive(task) && isReplica(view, task))
    .map(({ serviceId, slot }) => ({ service: view.get('service', serviceId)!, slot }))
  return futureTasks(view, group, slots)
}

/**
 * Yields the nodes that can take the volumes, in the scheduler's order for their tasks. A node on which the last copy or move has failed
 * comes last. A copy stays where it is, whereas a move prefers that node only among equals.
 */
export function* targetsOf(
  view: StoreView,
  group: VolumeGroup,
  purpose: 'copy' | 'move',
): Generator<string, undefined> {
  const [{ copies, problem }] = group
  const hasFailed = (id: string): number => Number(problem?.nodeId === id && !problem.isOfSource)
  const copyAge = (id: string): number => -(copies.find(({ nodeId }) => nodeId === id)?.generation ?? -1)
  const hasNamesake = (id: string): number => Number(namesOf(group).some((name) => view.volumeAt(id, name)))
  const load = (id: string): number => view.volumesOfNode(id).length + view.volumesCopiedTo(id).length
  // A replica that is scaled away or given up has no task, but returns to its volume.
  const services = group.flatMap(({ slots }) => slots.map(({ service }) => service))
  const hasSibling = (id: string): number =>
    Number(view.volumesOfNode(id).some(({ slots }) => slots.some(({ service }) => services.includes(service))))
  const ranked = rankNodes(view, {
    task: futureTasks(view, group)[0],
    coming: arrivingTasks(view, group),
    first: purpose === 'copy' ? [hasFailed, copyAge] : [hasFailed],
    amongEquals: purpose === 'copy' ? [hasNamesake, load] : [copyAge, hasSibling, hasNamesake],
  })
  for (const node of ranked)
    if (!(purpose === 'copy' ? targetRefusal(view, group, node.id, false) : moveRefusal(view, group, node)))
      yield node.id
}

export function hasTarget(view: StoreView, group: VolumeGroup): boolean {
  return view.list('node').some((node) => !moveRefusal(view, group, node))
}

/** Why a drain does not move the volumes to the node; undefined if it may. */
export function moveRefusal(view: StoreView, group: VolumeGroup, node: Node): TargetRefusal | undefined {
  return targetRefusal(view, group, node.id, false) ?? folderRefusal(view, group, node)
}

function folderRefusal(view: StoreView, group: VolumeGroup, node: Node): TargetRefusal | undefined {
  const [lacked] = lackedFolders(view, group, node)
  return (
    lacked && {
      reason: `${lacked.task.serviceName} does not start there without its directory ${lacked.record.spec.Name}`,
    }
  )
}

/** A replica could run on no node if its volumes moved away from the folder with its data. */
function lackedFolders(
  view: StoreView,
  group: VolumeGroup,
  node: Node,
): readonly { readonly task: Task; readonly record: Volume }[] {
  return futureTasks(view, group).flatMap((task) =>
    folderTies(view, task).flatMap((tie) =>
      hadContents(tie.record) && !hasFolder(view, task, tie, node) ? { task, record: tie.record } : [],
    ),
  )
}

/** The tasks that other volumes are about to bring to a node, each with that node. */
export function arrivingTasks(view: StoreView, except: readonly Volume[], toNodeId?: string): readonly Task[] {
  const own = new Set(except.map(({ id }) => id))
  const awaited = view.tasksAwaitingMove().flatMap(({ serviceName, slot }) => view.volumesOfSlot(serviceName, slot))
  const volumes = [...new Set([...view.movingVolumes(), ...awaited])].sort((a, b) => compareText(a.id, b.id))
  const tasks = volumes.flatMap((volume) => {
    const nodeId = volume.move?.toNodeId ?? (volume.restore?.toNodeId || volume.nodeId)
    if (own.has(volume.id) || nodeId !== (toNodeId ?? nodeId)) return []
    return volume.slots.flatMap(({ service, slot }) => {
      const live = view.tasksOfSlot(view.byName('service', service)?.id ?? '', slot).filter(isLive)
      const task = newest(live)
      // After a move, the successor has no node until the scheduler's next pass.
      const isComing = task && (nodeId !== volume.nodeId || awaitsMove(task))
      return isComing && !live.some((one) => one.nodeId === nodeId) ? { ...task, nodeId } : []
    })
  })
  const ownSlots = except.flatMap(({ slots }) => slots)
  return [...new Map(tasks.map((task) => [task.id, task])).values()].filter(
    (task) => !ownSlots.some((claim) => isSlotOf(task, claim)),
  )
}

/** Makes the store refuse a new move if another replica's volume has begun to move meanwhile, perhaps to the same node. */
export function siblingChecks(view: StoreView, group: VolumeGroup): Transaction {
  const services = new Set(group.flatMap(({ slots }) => slots.map(({ service }) => service)))
  const siblings = new Set([...services].flatMap((service) => view.volumesOfService(service)))
  return [...siblings]
    .filter((volume) => !volume.move && !group.includes(volume))
    .slice(0, MAX_GROUP_SIZE)
    .map(unchanged)
}

/**
 * Why the volumes cannot move to the node with their tasks; empty if they can.
 * @param how `by name` if the user has named a folder. Otherwise a group with a folder never moves.
 */
export function moveObstacle(view: StoreView, group: VolumeGroup, toNodeId: string, how?: 'by name'): string {
  const writers = tasksOnGroup(view, group[0].nodeId, group, 'writing')
  const global = writers.find((task) => isLive(task) && isOfGlobalService(view, task))
  if (global && view.get('node', global.nodeId)?.spec.Availability !== 'drain')
    return `the global service ${global.serviceName} writes to it`
  const movesFolders = how !== undefined && foldersOf(group).length > 0
  const obstacle = refusalText(targetRefusal(view, group, toNodeId, false, movesFolders))
  return (
    sourceObstacle(view, group, how) ||
    folderObstacle(view, group, toNodeId) ||
    (obstacle && `node ${nodeName(view, toNodeId)} cannot take it: ${obstacle}`)
  )
}

/** Why the volumes must not move although they could: a service that writes to them is not tied to them. Empty if there is none. */
export function unpinnedWriterObstacle(view: StoreView, group: VolumeGroup): string {
  const loose = tasksMounting(view, group[0].nodeId, namesOf(group), 'writing').find((task) =>
    dataMounts(task).some(
      (mount) =>
        !isFolder(mount.name) &&
        group.some((volume) => volume.spec.Name === mount.name && !stays(view, task.serviceId, mount, volume)),
    ),
  )
  return loose
    ? `the service ${loose.serviceName} would not follow it: give the service the label ${VOLUMES_LABEL}=stay`
    : ''
}

/**
 * Why the move of a volume must leave it with a folder: its replica has data in both. Empty if there is no such folder. The command in the
 * text moves them together.
 */
export function staysWithFolder(view: StoreView, group: VolumeGroup, node: Node): string {
  const tied = lackedFolders(view, group, node).map(({ record }) => record)
  const [folder] = outermostFolders([...group, ...tied])
  return folder
    ? `it stays with the other data of its replica. ${namedOnlyText(view, folder, node.id)}${folder.nodeId === group[0].nodeId ? ', which moves both' : ''}`
    : ''
}

/** Whether a task on a drained node keeps running, because its volumes are copied first. The move then replaces the task. */
export function leavesWithVolumes(view: StoreView, task: Task): boolean {
  const group = groupOfTask(view, task)
  if (!group || sourceObstacle(view, group)) return false
  return group[0].move !== undefined || hasTarget(view, group)
}
