// Says what a drain still waits for: the tasks that have not left the node, and the volumes that have not moved. Pure.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Task } from '../../../api/objects.ts'
import type { BlockerJson, DrainJson } from '../../../api/volumes/retirement.ts'
import type { StoreView } from '../../store/types.ts'
import { lacksContents } from '../../tasks/bind-data.ts'
import { leavingText } from '../../tasks/leaving.ts'
import { latestEnd } from '../../tasks/other-task.ts'
import { isDown, isLive, mayRun, newest } from '../../tasks/slots.ts'
import { stopAtMs } from '../../tasks/stop-time.ts'
import { unneededFolders } from '../../tasks/unneeded-folders.ts'
import { moveHolders } from '../../volumes/moves/move-holders.ts'
import { toSecond } from '../../volumes/records/volume-texts.ts'
import { groupOfTask } from '../../volumes/records/volume-users.ts'
import { drainObstacles, volumeBlockers } from '../../volumes/removal/retirement.ts'

const MAX_FAILED_SUCCESSORS = 3
const USUAL_STOP_MS = 5_000

export function drainOf(view: StoreView, node: Node, nowMs: number): DrainJson {
  // Stopped tasks on a node that is down do not delay the drain, because the node never reports their end. Neither do the tasks of plain
  // containers (`docker run`), which have no service and are never moved.
  const staying = view
    .tasksOfNode(node.id)
    .filter((task) => task.serviceId !== '' && mayRun(task) && (isLive(task) || !isDown(node)))
  return {
    Availability: node.spec.Availability ?? 'active',
    Holds: [...volumeBlockers(view, node.id, nowMs), ...staying.map((task) => taskBlocker(view, task, nowMs))],
    Obstacles: drainObstacles(view, node, nowMs),
    Folders: unneededFolders(view, node.id)
      .filter(({ spec }) => !lacksContents(node, spec.Name))
      .map(({ spec, slots }) => ({
        Path: spec.Name,
        Replicas: slots.map(({ service, slot }) => `${service}.${slot}`),
      })),
  }
}

/** An ordinary stop needs no explanation. */
function stoppingText(view: StoreView, task: Task, nowMs: number): string {
  if (nowMs - stopAtMs(task) <= USUAL_STOP_MS) return 'stopping'
  const held = view.movingVolumes().filter((one) => one.nodeId === task.nodeId && moveHolders(view, one).includes(task))
  const names = held.map(({ spec }) => spec.Name).toSorted()
  const { Until } = latestEnd(task, nowMs)
  return `stopping${Until ? ` (until ${toSecond(Until)} at the latest)` : ''}${names.length > 0 ? `; the move of ${names.join(', ')} waits for it` : ''}`
}

function taskBlocker(view: StoreView, task: Task, nowMs: number): BlockerJson {
  const { id, serviceId, serviceName, slot, nodeId } = task
  const isTied = groupOfTask(view, task)?.some(({ spec }) => isFolder(spec.Name))
  const blocker = { ID: id, Subject: `task ${serviceName}.${slot || nodeId}`, ...(isTied && { IsDatabase: true }) }
  if (!isLive(task)) return { ...blocker, Passes: true, State: stoppingText(view, task, nowMs) }
  // A task runs until its successor is prepared and it is this task's turn to stop. With start-first, it runs until its successor runs.
  const others = slot === 0 ? [] : view.tasksOfSlot(serviceId, slot).filter((other) => other.nodeId !== nodeId)
  const successor = newest(others.filter(isLive))
  const service = view.get('service', serviceId)
  const text = service && leavingText(service, task)
  const waiting = { ...blocker, Passes: true, State: text ? `it ${text.state}. ${text.advice}` : task.status.state }
  if (!successor) return waiting
  const Advice = [`\`swarmctl why ${serviceName}\` explains the service's tasks`, ...(text ? [text.advice] : [])]
  const { status, failures = 0 } = successor
  if (successor.nodeId === '' && status.error !== '') {
    return { ...waiting, State: `its successor has no node: ${status.error}. ${text?.advice ?? 'It stops soon'}` }
  }
  if (failures - (task.failures ?? 0) < MAX_FAILED_SUCCESSORS) return waiting
  const error = newest(others.filter((other) => other.status.error !== ''))?.status.error ?? 'they end at once'
  return { ...blocker, Passes: false, State: `it runs on, because its successors fail: ${error}`, Advice }
}
