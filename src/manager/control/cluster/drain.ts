// Says what a drain still waits for: the tasks that have not left the node, and the volumes that have not moved. Pure.

import { isBeforeTurn } from '../../../api/convergence/slot-task.ts'
import type { Node, Task } from '../../../api/objects.ts'
import type { DrainJson, HoldJson } from '../../../api/retirement.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown, isLive, mayRun, newest } from '../../tasks/slots.ts'
import { drainObstacles, volumeHolds } from '../../volumes/retirement.ts'

/** A successor may be without a node for this long, for example after an election, before the drain reports that as a problem. */
const PLACE_WITHIN_MS = 10_000
const MAX_FAILED_SUCCESSORS = 3

export function drainOf(view: StoreView, node: Node, nowMs: number): DrainJson {
  // Stopped tasks on a node that is down do not delay the drain, because the node never reports their end. Neither do the tasks of plain
  // containers (`docker run`), which have no service and are never moved.
  const staying = view
    .tasksOfNode(node.id)
    .filter((task) => task.serviceId !== '' && mayRun(task) && (isLive(task) || !isDown(node)))
  return {
    Availability: node.spec.Availability ?? 'active',
    Holds: [...volumeHolds(view, node.id, nowMs), ...staying.map((task) => taskHold(view, task, nowMs))],
    Obstacles: drainObstacles(view, node, nowMs),
  }
}

function taskHold(view: StoreView, task: Task, nowMs: number): HoldJson {
  const { id, serviceId, serviceName, slot, nodeId } = task
  const hold = { ID: id, Subject: `task ${serviceName}.${slot || nodeId}` }
  if (!isLive(task)) return { ...hold, Passes: true, State: 'stopping' }
  // A task runs until its successor is prepared and it is this task's turn to stop. With start-first, it runs until its successor runs.
  const others = slot === 0 ? [] : view.tasksOfSlot(serviceId, slot).filter((other) => other.nodeId !== nodeId)
  const successor = newest(others.filter(isLive))
  if (!successor) return { ...hold, Passes: true, State: task.status.state }
  const Advice = [`\`swarmctl why ${serviceName}\` explains the service's tasks`]
  const { status, meta, failures = 0 } = successor
  if (successor.nodeId === '' && status.error !== '') {
    const Passes = isBeforeTurn(successor) || nowMs - parseTime(meta.createdAt) < PLACE_WITHIN_MS
    return { ...hold, Passes, State: `it runs on, because its successor has no node: ${status.error}`, Advice }
  }
  if (failures - (task.failures ?? 0) < MAX_FAILED_SUCCESSORS)
    return {
      ...hold,
      Passes: true,
      State: isBeforeTurn(successor) ? 'running until its turn' : 'running until its successor runs',
    }
  const error = newest(others.filter((other) => other.status.error !== ''))?.status.error ?? 'they end at once'
  return { ...hold, Passes: false, State: `it runs on, because its successors fail: ${error}`, Advice }
}
