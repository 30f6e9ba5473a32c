// Decides whether the container of a task that was told to stop may still run.

import type { NodeJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'

/** Whether the task has a node that has not reported its end. The managers orphan a task without such a report. */
export function isUnconfirmed({ NodeID, Status }: TaskJson, nodes: readonly NodeJson[]): boolean {
  const node = nodes.find(({ ID }) => ID === NodeID)
  return Status.State === 'orphaned' ? node?.Status?.State === 'down' : node !== undefined && !isTerminal(Status.State)
}
