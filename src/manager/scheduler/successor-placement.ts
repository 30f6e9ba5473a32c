// Answers the orchestrator's questions about a successor that cannot be prepared: whether its predecessor has to stop first, and whether
// another node may accept a spec that one node has rejected.

import { awaitsAddresses, occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { networksOfTask } from '../addresses/wanted-networks.ts'
import { nodeInfoOf } from '../placement/cluster-map.ts'
import { filtersOfSlot, passes } from '../placement/filters.ts'
import { MAX_REJECTING_NODES, rejectionsOf } from '../placement/rejections.ts'
import { tasksInSlotOf } from '../placement/slot-room.ts'
import type { StoreView } from '../store/types.ts'
import { isOfGlobalService } from '../tasks/service-settings.ts'
import { isLive } from '../tasks/slots.ts'
import type { VolumePlacement } from './volume-placement.ts'

/**
 * Whether the successor can be prepared only after its predecessor has ended: either it needs the predecessor's address in a full network,
 * or it fits on a node only when the predecessors of several waiting tasks stop. The second check is expensive, because it reads all nodes
 * and services; it runs only if the scheduler has found no node for the task.
 */
export function needsEndOfPredecessor(view: StoreView, successor: Task, volumes: VolumePlacement): boolean {
  return needsItsAddresses(view, successor) || fitsIfPredecessorsStop(view, successor, volumes)
}

function needsItsAddresses(view: StoreView, successor: Task): boolean {
  const service = view.get('service', successor.serviceId)
  const isWaiting = (successor.status.state === 'new' || awaitsAddresses(successor)) && successor.status.error !== ''
  if (!isWaiting || service?.problem?.code !== 'ADDRESSES_EXHAUSTED') return false
  const held = predecessorsOf(view, successor).flatMap(({ attachments }) =>
    attachments.map(({ networkId }) => networkId),
  )
  return networksOfTask(view, service, successor).every(({ networkId }) => held.includes(networkId))
}

function fitsIfPredecessorsStop(view: StoreView, successor: Task, volumes: VolumePlacement): boolean {
  const isStuck = (task: Task): boolean =>
    task.desiredState === 'ready' &&
    task.status.state === 'pending' &&
    task.status.error !== '' &&
    task.status.wait?.For !== 'services' &&
    predecessorsOf(view, task).length > 0
  if (!isStuck(successor)) return false
  let stuck: readonly Task[] = view.list('service').flatMap(({ id }) => view.tasksOfService(id).filter(isStuck))
  // A successor that still fits nowhere keeps its predecessor running, whose resources the others then lack. So leave such successors out,
  // and check the rest again.
  while (stuck.length > 1 && stuck.some(({ id }) => id === successor.id)) {
    const fitting = fitWithoutPredecessors(view, stuck, volumes)
    if (fitting.length === stuck.length) return true
    stuck = fitting
  }
  return false
}

function fitWithoutPredecessors(
  view: StoreView,
  successors: readonly Task[],
  volumes: VolumePlacement,
): readonly Task[] {
  const infos = new Map(view.list('node').map((node) => [node.id, nodeInfoOf(node, view)]))
  for (const { id, nodeId } of successors.flatMap((task) => predecessorsOf(view, task))) infos.get(nodeId)?.remove(id)
  return successors.filter((task) => {
    const filters = volumes.filtersWithVolumes(view, task)
    const info = [...infos.values()].find(
      (one) => (!task.nodeId || task.nodeId === one.node.id) && passes(filters, one),
    )
    const wanted = task.spec.Resources?.Reservations?.GenericResources ?? []
    info?.put({ ...task, genericResources: info.freeGenericResources().choose(wanted) ?? [] })
    return info !== undefined
  })
}

function predecessorsOf(view: StoreView, successor: Task): readonly Task[] {
  return tasksInSlotOf(view, successor).filter((task) => task.id !== successor.id && isLive(task) && occupiesNode(task))
}

/**
 * Whether the scheduler would give the successor of this rejected task a node that has not rejected its spec yet. Each attempt adds one
 * rejecting node, so the answer turns false after at most `MAX_REJECTING_NODES` attempts.
 */
export function hasUntriedNode(view: StoreView, task: Task, { volumeFilter }: VolumePlacement): boolean {
  if (isOfGlobalService(view, task)) return false
  const tried = rejectionsOf(view, task).nodeIds
  if (tried.size >= MAX_REJECTING_NODES) return false
  const successor: Task = { ...task, nodeId: '', desiredState: 'ready' }
  const others = filtersOfSlot(view, successor)
  const volumes = volumeFilter(view, successor, others)
  const fits = (nodeId: string): boolean => {
    const node = view.get('node', nodeId)
    return node !== undefined && passes(volumes ? [...others, volumes] : others, nodeInfoOf(node, view))
  }
  const isUntried = (nodeId: string): boolean => nodeId !== task.nodeId && !tried.has(nodeId)
  if (volumes?.preferredNodeId && fits(volumes.preferredNodeId)) return isUntried(volumes.preferredNodeId)
  return view.list('node').some(({ id }) => isUntried(id) && fits(id))
}
