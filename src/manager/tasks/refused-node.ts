// A node that the leader has refused for its old swarmd. It is down, but its containers are known to run on, and nobody can stop them. So
// its tasks with data get no successor. As in missing-node.ts, the status message is the only record: a leader of 0.9.0 replaces that too
// when the node gets a session, but would not clear a new field.

import { OLDEST_VERSION } from '../../api/cluster/oldest-version.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Node, Service, Task } from '../../api/objects.ts'
import { BINDS_LABEL, VOLUMES_LABEL } from '../../api/volumes/labels.ts'
import { isOlder, mayRun } from './slots.ts'

export const REFUSED = `its swarmd is older than ${OLDEST_VERSION}, and is refused`

/** What decides whether a task on a refused node still holds its slot. */
export interface HolderFacts {
  readonly service?: Service | undefined
  node(nodeId: string): Node | undefined
  /** Whether a user has replaced or given up a volume of the task. Only a mere report may leave this out. */
  isDataTakenOver?(task: Task): boolean
}

export function isRefused(node: Node | undefined): boolean {
  return node?.status.message === REFUSED
}

/**
 * The task on a refused node that keeps the slot's next task from starting. It holds the slot until its node is upgraded or removed, or a
 * user lets the slot go on without its data.
 */
export function refusedHolder(facts: HolderFacts, slotTasks: readonly Task[]): Task | undefined {
  return slotTasks.find(
    (task) =>
      isRefused(facts.node(task.nodeId)) &&
      mayRun(task) &&
      (writesToMount(task) || task.status.databaseTarget !== undefined) &&
      // The node was only silent at first, and the slot has moved on.
      !slotTasks.some((later) => isOlder(task, later) && later.nodeId !== task.nodeId && hasStarted(later)) &&
      !isSetFree(facts.service, task) &&
      !facts.isDataTakenOver?.(task),
  )
}

/** A task keeps its list of ports when it ends, so the list tells one that was stopped from one that was only prepared. */
function hasStarted({ status }: Task): boolean {
  return ['starting', 'running', 'complete', 'failed'].includes(status.state) || status.listeningPorts !== undefined
}

/** A label that the task already had is no decision about this wait: it is also set for storage that all nodes share. */
function isSetFree(service: Service | undefined, { serviceLabels }: Task): boolean {
  return [VOLUMES_LABEL, BINDS_LABEL].some(
    (label) => service?.spec.Labels?.[label] === 'anywhere' && serviceLabels[label] !== 'anywhere',
  )
}
