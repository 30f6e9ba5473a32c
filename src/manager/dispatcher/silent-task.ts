// What data planes are told about a task that the leader has not heard of since its node fell silent. Pure.

import { isReady } from '../../api/convergence/slot-task.ts'
import type { OverlayEndpoint } from '../../api/networks/data-plane.ts'
import { isStoppedAttachment, isUnknown, writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { hasEarlyTraffic } from '../../api/tasks/early-health.ts'
import type { StoreView } from '../store/types.ts'
import { isGlobal, isJob, replicas } from '../tasks/service-settings.ts'
import { getsTraffic, isToStop } from '../tasks/serving.ts'
import { isDown, isOlder } from '../tasks/slots.ts'

type SlotView = Pick<StoreView, 'get' | 'tasksOfSlot' | 'volumesOfSlot'>

/** The answer also depends on the other tasks of the slot. All tasks of a global service have the same slot. */
export function silenceOf(
  view: SlotView,
  task: Task,
): Pick<OverlayEndpoint, 'lost' | 'unknown' | 'replaced' | 'hasSiblings' | 'single'> {
  const lost = isDown(view.get('node', task.nodeId))
  if (!lost && !isUnknown(task)) return {}
  const mayStay = isUnknown(task) || !isToStop(task)
  const ofSlot = task.serviceId === '' ? [] : view.tasksOfSlot(task.serviceId, task.slot)
  const hasServed = (isReady(task) || hasEarlyTraffic(task)) && !isStoppedAttachment(task)
  // A copy may take over while the node is down, and would lack what clients have written meanwhile.
  const mayFailOver = lost && view.volumesOfSlot(task.serviceName, task.slot).some(({ copies }) => copies.length > 0)
  const unknown = mayStay && hasServed && !mayFailOver && !ofSlot.some((one) => takesData(one, task))
  const spec = view.get('service', task.serviceId)?.spec
  const hasSiblings = lost && (spec?.Mode?.Replicated?.Replicas ?? 1) > 1
  const replaced = lost && (!mayStay || ofSlot.some((one) => doesWorkOf(view, one, task)))
  const single = replaced && spec !== undefined && !isJob(spec) && !isGlobal(spec) && replicas(spec) === 1
  return {
    ...(lost && { lost }),
    ...(unknown && { unknown }),
    ...(replaced && { replaced }),
    ...(hasSiblings && { hasSiblings }),
    ...(single && { single }),
  }
}

/** Whether a successor may write to a mount. What clients wrote to the original from then on would be lost. */
function takesData(one: Task, original: Task): boolean {
  const isElsewhere = original.slot > 0 && one.nodeId !== '' && one.nodeId !== original.nodeId
  return isElsewhere && one.desiredState !== 'remove' && isOlder(original, one) && writesToMount(one)
}

function doesWorkOf(view: SlotView, one: Task, original: Task): boolean {
  if (one.status.state === 'complete') return original.jobIteration !== undefined && isOlder(original, one)
  return getsTraffic(one) && !isDown(view.get('node', one.nodeId))
}
