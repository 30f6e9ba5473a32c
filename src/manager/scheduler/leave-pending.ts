// What the scheduler writes for a task that gets no node.

import type { Task } from '../../api/objects.ts'
import type { TaskWait } from '../../api/observe/task-wait.ts'
import { statusAfter } from '../loop/task-status.ts'
import { type Change, updateTo } from '../store/types.ts'

/**
 * Returns the changes for a task that gets no node: they store the reason and release the task's addresses, so that waiting tasks cannot
 * exhaust a network. That is safe, because the allocator gives an assigned task the addresses that it lacks.
 */
export function leavePending(task: Task, error: string, nowMs: number, wait: TaskWait): readonly (readonly Change[])[] {
  const changes: Change[] = []
  if (hasAddresses(task)) {
    const attachments = task.attachments.map((attachment) => ({ ...attachment, addresses: [] }))
    changes.push(updateTo({ ...task, attachments }))
  }
  // The text names the writer that the task waits for, and that writer's successor has the same name. So compare their ids too, or the
  // stored wait would go on naming a task that has ended.
  if (task.status.error !== error || writerId(task.status.wait) !== writerId(wait)) {
    const status = statusAfter(task, { state: 'pending', message: task.status.message, error, wait }, nowMs)
    changes.push({ kind: 'task-status', taskId: task.id, status })
  }
  return changes.length > 0 ? [changes] : []
}

export function hasAddresses(task: Task): boolean {
  return task.attachments.some(({ addresses }) => addresses.length > 0)
}

function writerId(wait: TaskWait | undefined): string | undefined {
  return wait?.For === 'volume' ? wait.TaskID : undefined
}
