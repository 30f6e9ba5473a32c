// A node that is short of disk space gets no new replicas, but may still get the next task of a slot that already runs there, and
// the `pre_start` step without which that task would never come.

import { spaceLeftText } from '../../api/nodes/disk-pressure.ts'
import type { Node, Task } from '../../api/objects.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded, mayRun, newest, slotsOf } from '../tasks/slots.ts'

const WHAT = 'disk pressure'

/** @param isHome whether the node with this id already has the task's slot */
export function diskPressureFilter(isHome: (nodeId: string) => boolean) {
  return {
    check: ({ node }: { readonly node: Node }) => !node.description.DiskPressure?.length || isHome(node.id),
    explain: (nodes: number) => `${WHAT} on ${countText(nodes, 'node')}`,
    what: WHAT,
    detail: ({ node }: { readonly node: Node }) => (node.description.DiskPressure ?? []).map(spaceLeftText).join(', '),
    dependsOnTasks: false,
  } as const
}

/** Whether the node has a volume of the task's slot, or had the slot's last task. A `pre_start` step may use any slot's node. */
export function isHomeOf(view: StoreView, task: Task, nodeId: string): boolean {
  const { serviceName, slot: number } = task.standsFor ?? task
  if (view.volumesOfSlot(serviceName, number).some((volume) => volume.nodeId === nodeId)) return true
  if (task.standsFor && !task.oneOff && hasSlotOf(view, task.standsFor.serviceId, nodeId)) return true
  const slot = task.slot > 0 ? view.tasksOfSlot(task.serviceId, task.slot) : view.tasksOfNode(nodeId)
  return newest(slot.filter((one) => one.serviceId === task.serviceId && wasAssigned(one)))?.nodeId === nodeId
}

function hasSlotOf(view: StoreView, serviceId: string, nodeId: string): boolean {
  const assigned = view.tasksOfService(serviceId).filter((task) => task.desiredState !== 'remove' && wasAssigned(task))
  const isGlobal = assigned.some(({ slot }) => slot === 0)
  return slotsOf(assigned, isGlobal).some(({ tasks }) => newest(tasks)?.nodeId === nodeId)
}

/**
 * Whether the scheduler has assigned the task to a node. Its `nodeId` does not show that: a task of a global service or a rebalancing has
 * one before it is assigned.
 */
export function wasAssigned(task: Task): boolean {
  const { state, container } = task.status
  return (
    mayRun(task) || task.placement !== undefined || container !== undefined || (hasEnded(task) && state !== 'shutdown')
  )
}
