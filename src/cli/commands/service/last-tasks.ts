// Finds the tasks for which the names of an external service still wait.

import type { LastTask } from '../../../api/external/last-task-text.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'
import { referenceAmong } from '../../../api/volumes/references.ts'

/** The service's tasks that may still run, also on a node that is down. */
export function lastTasks(
  { ID: serviceId, Spec }: ServiceJson,
  tasks: readonly TaskJson[],
  nodes: readonly NodeJson[],
): readonly (LastTask & { readonly id: string })[] {
  const named = nodes.map(({ ID, Description }) => ({ ID, Name: Description?.Hostname || ID }))
  return tasks.flatMap(({ ID: id, ServiceID, NodeID, Slot, Status }) => {
    if (ServiceID !== serviceId || !NodeID || isTerminal(Status.State)) return []
    const node = nodes.find(({ ID }) => ID === NodeID)
    const name = node?.Description?.Hostname || NodeID
    const downNode =
      node?.Status?.State === 'down'
        ? { reference: referenceAmong({ ID: NodeID, Name: name }, named), isManager: node.Spec.Role === 'manager' }
        : undefined
    return { id, name: `${Spec.Name ?? serviceId}.${Slot}`, node: name, downNode }
  })
}

/** Follows the host in a listing; empty once the names lead there. */
export function lastTaskNote(service: ServiceJson, tasks: readonly TaskJson[]): string {
  return lastTasks(service, tasks, []).length > 0 ? ', waits for its last task' : ''
}
