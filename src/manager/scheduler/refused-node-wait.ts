// A task gets no node while its predecessor may still use the slot's data on a refused node (tasks/refused-node.ts).

import { OLDEST_VERSION } from '../../api/cluster/oldest-version.ts'
import type { Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { refusedHolder } from '../tasks/refused-node.ts'
import type { VolumePlacement } from './volume-placement.ts'

/** Tells the user why the task waits; undefined if it does not. */
export function refusedNodeWait(
  view: StoreView,
  { serviceId, slot, nodeId }: Task,
  volumes: Pick<VolumePlacement, 'isDataTakenOver'>,
): string | undefined {
  // The slot of a global service is its node.
  if (nodeId !== '') return undefined
  const node = (id: string) => view.get('node', id)
  const isDataTakenOver = (task: Task): boolean => volumes.isDataTakenOver(view, task)
  const service = view.get('service', serviceId)
  const holder = refusedHolder({ service, node, isDataTakenOver }, view.tasksOfSlot(serviceId, slot))
  if (!holder) return undefined
  const name = node(holder.nodeId)?.description.Hostname || holder.nodeId
  return `waiting for node ${name}, where the previous task may still use its data: that node is refused until its swarmd is upgraded to ${OLDEST_VERSION} or later; \`swarmctl why --type node ${holder.nodeId}\` has the other ways out`
}
