// Chooses nodes for a slot that has no data yet, so that its companions (companions.ts) can run there too.

import { asItsReplica } from '../../../api/hooks/step-job.ts'
import type { SlotSpec } from '../../../api/mounts/data-mounts.ts'
import type { Task } from '../../../api/objects.ts'
import { networkOwnerName } from '../../../api/services/service-labels.ts'
import { filtersFor, passes } from '../../placement/filters.ts'
import type { NodeInfo } from '../../placement/node-info.ts'
import type { CompanionNodes, NodeTest } from '../../scheduler/volume-placement.ts'
import type { StoreView } from '../../store/types.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { replicas } from '../../tasks/service-settings.ts'
import { staysTogether } from '../../tasks/shared-volumes.ts'
import { isLive, mayRun } from '../../tasks/slots.ts'
import { trackedMounts } from '../records/volume-users.ts'
import { comingSpec, companionsOf, sharedMounts } from './companions.ts'
import { neededVolumes, taskOfSlot, volumesOfOthers } from './needed-volumes.ts'

export function companionNodes(view: StoreView, given: Task): CompanionNodes {
  const task = asItsReplica(given)
  const companions = companionsOf(view, task)
  const further = [task, ...companions].flatMap((slot) => furtherReplicas(view, slot))
  if (companions.length + further.length === 0) {
    // A job that is not tied to data still runs beside it, if it can.
    const volumes = trackedMounts(view, task).map((mount) => volumesOfOthers(view, task, mount))
    const hasAll: NodeTest = ({ node }) =>
      volumes.every((all) => all.length === 0 || all.some(({ nodeId }) => nodeId === node.id))
    return { names: [], preferences: volumes.flat().length > 0 ? [hasAll] : [] }
  }
  const homes = new Set(companions.flatMap((slot) => homesOf(view, slot)))
  const isHome: NodeTest = ({ node }) => homes.has(node.id)
  const [admits, hasRoom] = [admitsAll(task, companions), hasRoomForAll(view, [task, ...companions, ...further])]
  const all =
    (...tests: readonly NodeTest[]): NodeTest =>
    (info) =>
      tests.every((test) => test(info))
  // The owner of a pod places its joiners, so its replicas stay together if those of a joiner share a volume.
  const hasReplica: NodeTest = (info) => info.activeOf(task.serviceId) > 0
  const joins = (slot: SlotSpec): boolean => networkOwnerName(slot.serviceLabels) === task.serviceName
  return {
    names: companions.flatMap((slot) => sharedMounts(view, slot).map(({ name }) => name)),
    preferences: [
      ...(further.some(joins) ? [isHome, hasReplica] : []),
      all(isHome, admits, hasRoom),
      all(admits, hasRoom),
      all(isHome, admits),
      admits,
      isHome,
    ],
  }
}

/**
 * Whether a node meets the constraints, platforms and plugins of all the slots.
 * @param model any task; it provides the fields that a slot lacks
 */
export function admitsAll(model: Task, slots: readonly SlotSpec[]): NodeTest {
  const filters = slots
    .flatMap(({ spec, serviceId, serviceLabels }) => filtersFor({ ...model, spec, serviceId, serviceLabels }))
    .filter(({ dependsOnTasks }) => !dependsOnTasks)
  return (info) => passes(filters, info)
}

/** Whether a node has the CPUs and memory for the reservations of all the slots that do not run there yet. */
export function hasRoomForAll(view: StoreView, slots: readonly SlotSpec[]): NodeTest {
  const wanted = slots.flatMap(({ spec, serviceId, slot }) => {
    const { NanoCPUs = 0, MemoryBytes = 0 } = spec.Resources?.Reservations ?? {}
    const nodeIds = view.tasksOfSlot(serviceId, slot).flatMap((task) => (mayRun(task) ? task.nodeId : []))
    return NanoCPUs + MemoryBytes > 0 ? [{ NanoCPUs, MemoryBytes, nodeIds }] : []
  })
  return ({ node, freeNanoCpus, freeMemoryBytes }: NodeInfo) => {
    const coming = wanted.filter(({ nodeIds }) => !nodeIds.includes(node.id))
    const fits = (key: 'NanoCPUs' | 'MemoryBytes', free: number): boolean =>
      coming.reduce((sum, one) => sum + one[key], 0) <= Math.max(0, free)
    return fits('NanoCPUs', freeNanoCpus) && fits('MemoryBytes', freeMemoryBytes)
  }
}

/** The other replicas of the slot's service, if they must run on its node. */
function furtherReplicas(view: StoreView, slot: SlotSpec): readonly SlotSpec[] {
  const spec = comingSpec(view, slot)
  if (!spec || !staysTogether(view, spec)) return []
  const numbers = Array.from({ length: replicas(spec) }, (_, at) => at + 1).filter((number) => number !== slot.slot)
  return numbers.slice(0, replicas(spec) - 1).map((number) => slotOf({ id: slot.serviceId, spec }, number))
}

/** The nodes of the slot's data or, if it has none, of its task. */
function homesOf(view: StoreView, slot: SlotSpec): readonly string[] {
  const task = taskOfSlot(view, slot)
  if (!task) return []
  const nodeIds = neededVolumes(view, task).map(([{ move, nodeId }]) => move?.toNodeId ?? nodeId)
  return nodeIds.length === 0 && isLive(task) && task.nodeId ? [task.nodeId] : nodeIds
}
