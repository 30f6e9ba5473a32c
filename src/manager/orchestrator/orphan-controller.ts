// Sets a task to ORPHANED if its node will not report on it any more, because the node was removed or has been down for a day. This
// releases the task's addresses and lets the history limit remove the task. A refused node keeps its tasks, because they are known to run.
// The controller's keys are node ids.

import type { Node, Task } from '../../api/objects.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { endOfWatch } from '../loop/waits.ts'
import { type Change, objectsOf, type StoreEvent, type StoreView } from '../store/types.ts'
import { isRefused } from '../tasks/refused-node.ts'
import { isDown, mayRun } from '../tasks/slots.ts'

const ORPHANED_AFTER_MS = 24 * 60 * 60_000

export class OrphanController implements Controller {
  readonly name = 'orphans';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const node of view.list('node')) if (node.status.state === 'down') yield node.id
    for (const [at, task] of view.list('task').entries()) {
      if (mayRun(task) && !view.get('node', task.nodeId)) yield task.nodeId
      else if (at % 100 === 0) yield undefined
    }
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    if (event.objectKind === 'node' && isDown(objectsOf(event, 'node').next)) yield event.id
    // The task's node may be gone if it was removed while the task was being assigned. The same holds for the attachment of a plain
    // container, which has its node from its creation on.
    const { next: task } = objectsOf(event, 'task')
    if (task?.nodeId && mayRun(task) && !view.get('node', task.nodeId)) yield task.nodeId
  }

  reconcile(view: StoreView, nodeId: string, context: ReconcileContext): Decision {
    const { nowMs } = context
    const node = view.get('node', nodeId)
    if (!node) return orphan(view.tasksOfNode(nodeId), 'Task belonged to a node that has been deleted', nowMs)
    const dueMs = endOfWatch(downSinceMs(node), ORPHANED_AFTER_MS, context)
    if (node.status.state !== 'down' || isRefused(node) || Number.isNaN(dueMs)) return NOTHING
    if (dueMs > nowMs) return { transactions: [], requeueAtMs: dueMs }
    return orphan(view.tasksOfNode(nodeId), 'Task belonged to a node that has been down for 24 hours', nowMs)
  }
}

function downSinceMs(node: Node): number {
  return parseTime(node.downSince || node.meta.updatedAt)
}

function orphan(tasks: readonly Task[], message: string, nowMs: number): Decision {
  const timestamp = formatTime(nowMs)
  const units = tasks
    .filter(mayRun)
    .map((task): readonly Change[] => [
      { kind: 'task-status', taskId: task.id, status: { ...task.status, state: 'orphaned', timestamp, message } },
    ])
  return { transactions: packChanges(units) }
}
