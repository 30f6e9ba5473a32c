// Enforces constraints on tasks that already run, because a node's labels, role or resources may change. A task that no
// longer fits its node is rejected, and the restart supervisor replaces it on another node. A task on a network is told
// to stop instead: a rejected task would lose its addresses at once, although its container still uses them. The
// controller's keys are node ids.

import type { Node, Task } from '../../api/objects.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { statusAfter } from '../loop/task-status.ts'
import { NodeInfo } from '../placement/node-info.ts'
import { awaitsSharedResources } from '../placement/slot-room.ts'
import { type Change, type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { nodeMeetsExpressions } from '../tasks/constraint.ts'
import { asJob } from '../tasks/job-runs.ts'
import { isRunningMigration } from '../tasks/migrations.ts'
import { serviceKind } from '../tasks/service-settings.ts'
import { isLive, isOlder, isRunning, mayRun } from '../tasks/slots.ts'

export class ConstraintEnforcer implements Controller {
  readonly name = 'constraint enforcer';

  *start(view: StoreView): Iterable<string> {
    for (const node of view.list('node')) yield node.id
  }

  *affected(event: StoreEvent): Iterable<string> {
    if (event.objectKind === 'node' && event.kind === 'update') yield event.id
  }

  reconcile(view: StoreView, nodeId: string, { nowMs }: ReconcileContext): Decision {
    const node = view.get('node', nodeId)
    // Only active nodes are checked: the orchestrator empties drained nodes, and paused nodes keep their tasks.
    if (!node || (node.spec.Availability ?? 'active') !== 'active') return NOTHING
    const tasks = view
      .tasksOfNode(nodeId)
      .filter((task) => isLive(task) && mayRun(task) && !isRunningMigration(view, task))
    const units = misplaced(node, tasks, view).map((task): readonly Change[] => {
      if (task.attachments.length > 0) return [updateTo({ ...task, desiredState: 'shutdown' })]
      const rejection = {
        state: 'rejected',
        message: 'task rejected by constraint enforcer',
        error: 'assigned node no longer meets constraints',
        isMisplaced: true,
      } as const
      return [{ kind: 'task-status', taskId: task.id, status: statusAfter(task, rejection, nowMs) }]
    })
    return { transactions: packChanges(units) }
  }
}

/** Whether the node violates only constraints that an update has added. The updater then replaces the task at its own pace. */
function awaitsUpdate(view: StoreView, task: Task, node: Node): boolean {
  const service = view.get('service', task.serviceId)
  if (!service || serviceKind(service.spec) !== 'replicated') return false
  const state = service.updateStatus?.State
  if (!isRunning(task) && !task.hasKeptVersion) return false
  return (
    state !== 'completed' &&
    state !== 'rollback_completed' &&
    nodeMeetsExpressions(node, task.spec.Placement?.Constraints)
  )
}

/** Returns the tasks that must leave the node. If the node's resources are not enough for all tasks, the oldest tasks stay. */
function misplaced(node: Node, tasks: readonly Task[], view: StoreView): readonly Task[] {
  const total = node.description.Resources
  const kept = new NodeInfo(node)
  return tasks
    .toSorted((a, b) => (isOlder(a, b) ? -1 : 1))
    .filter((task) => {
      // Check the service's current constraints, not the task's. If an update changes only the placement, tasks on nodes that meet the new
      // constraints are kept, and their specs still contain the old ones.
      const service = view.get('service', task.serviceId)
      const placement = ((service && asJob(service).spec.TaskTemplate) ?? task.spec).Placement
      if (!nodeMeetsExpressions(node, placement?.Constraints) && !awaitsUpdate(view, task, node)) return true
      const { NanoCPUs = 0, MemoryBytes = 0 } = task.spec.Resources?.Reservations ?? {}
      const room = kept.roomFor(task, awaitsSharedResources(task))
      if ((NanoCPUs > 0 && NanoCPUs > room.freeNanoCpus) || (MemoryBytes > 0 && MemoryBytes > room.freeMemoryBytes))
        return total !== undefined
      if (!room.freeGenericResources().covers(task.genericResources)) return true
      kept.put(task)
      return false
    })
}
