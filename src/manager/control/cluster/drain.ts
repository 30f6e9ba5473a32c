// Says what a drain still waits for: the tasks that have not left the node, and the volumes that have not moved. Pure.

import type { Node, Task } from '../../../api/objects.ts'
import type { DrainJson, HoldJson } from '../../../api/retirement.ts'
import type { StoreView } from '../../store/types.ts'
import { databaseFolder, unneededFolders } from '../../tasks/database-folder.ts'
import { lacksDatabase } from '../../tasks/former-folders.ts'
import { leavingText } from '../../tasks/leaving.ts'
import { isDown, isLive, mayRun, newest } from '../../tasks/slots.ts'
import { drainObstacles, volumeHolds } from '../../volumes/removal/retirement.ts'

const MAX_FAILED_SUCCESSORS = 3

export function drainOf(view: StoreView, node: Node, nowMs: number): DrainJson {
  // Stopped tasks on a node that is down do not delay the drain, because the node never reports their end. Neither do the tasks of plain
  // containers (`docker run`), which have no service and are never moved.
  const staying = view
    .tasksOfNode(node.id)
    .filter((task) => task.serviceId !== '' && mayRun(task) && (isLive(task) || !isDown(node)))
  return {
    Availability: node.spec.Availability ?? 'active',
    Holds: [...volumeHolds(view, node.id, nowMs), ...staying.map((task) => taskHold(view, task))],
    Obstacles: drainObstacles(view, node, nowMs),
    Folders: unneededFolders(view, node.id)
      .filter(({ spec }) => !lacksDatabase(node, { directory: spec.Name, mayBeSmall: false }))
      .map(({ spec, slots }) => ({
        Path: spec.Name,
        Replicas: slots.map(({ service, slot }) => `${service}.${slot}`),
      })),
  }
}

function taskHold(view: StoreView, task: Task): HoldJson {
  const { id, serviceId, serviceName, slot, nodeId } = task
  const isServer = databaseFolder(view, task) !== undefined
  const hold = { ID: id, Subject: `task ${serviceName}.${slot || nodeId}`, ...(isServer && { IsDatabase: true }) }
  if (!isLive(task)) return { ...hold, Passes: true, State: 'stopping' }
  // A task runs until its successor is prepared and it is this task's turn to stop. With start-first, it runs until its successor runs.
  const others = slot === 0 ? [] : view.tasksOfSlot(serviceId, slot).filter((other) => other.nodeId !== nodeId)
  const successor = newest(others.filter(isLive))
  const service = view.get('service', serviceId)
  const text = service && leavingText(service, task)
  const waiting = { ...hold, Passes: true, State: text ? `it ${text.state}. ${text.advice}` : task.status.state }
  if (!successor) return waiting
  const Advice = [`\`swarmctl why ${serviceName}\` explains the service's tasks`, ...(text ? [text.advice] : [])]
  const { status, failures = 0 } = successor
  if (successor.nodeId === '' && status.error !== '') {
    return { ...waiting, State: `its successor has no node: ${status.error}. ${text?.advice ?? 'It stops soon'}` }
  }
  if (failures - (task.failures ?? 0) < MAX_FAILED_SUCCESSORS) return waiting
  const error = newest(others.filter((other) => other.status.error !== ''))?.status.error ?? 'they end at once'
  return { ...hold, Passes: false, State: `it runs on, because its successors fail: ${error}`, Advice }
}
