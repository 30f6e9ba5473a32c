// Tracks which nodes have rejected a service's spec. The scheduler chooses them only if no other node fits. The task history may be too
// short to show this, so each task passes the list on to the next task of its slot.

import type { Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isOlder, newest } from '../tasks/slots.ts'

/** A task stores at most this many nodes that have rejected its spec; it keeps the most recent ones. */
export const MAX_REJECTING_NODES = 32

export interface Rejections {
  readonly nodeIds: ReadonlySet<string>
  /**
   * Rejections before this Raft index no longer count; 0 if all count. At this index, a node accepted the spec that it had rejected before,
   * so the cause (such as a registry outage) is gone. If older rejections still counted, all replicas would gather on that node.
   */
  readonly since: number
}

/**
 * Caches the last result of `rejectionsOf`. The scheduler calls it for each rejected task, and each call reads all tasks of the service.
 */
const lastAnswers = new WeakMap<StoreView, { readonly key: string; readonly rejections: Rejections }>()

export function rejectionsOf(view: StoreView, { serviceId, specVersion }: Task): Rejections {
  const key = `${view.index}/${serviceId}/${specVersion}`
  const last = lastAnswers.get(view)
  if (last?.key === key) return last.rejections
  const tasks = view
    .tasksOfService(serviceId)
    .filter((task) => task.specVersion === specVersion && (task.rejections || isRejected(task)))
    .sort((a, b) => (isOlder(a, b) ? -1 : 1))
  const since = tasks.reduce(
    (index, task) => (isAcceptedAfterAll(task) ? Math.max(index, task.statusVersion) : index),
    0,
  )
  const nodeIds = new Set<string>()
  for (const task of tasks) {
    if (task.rejections && task.rejections.since >= since) for (const id of task.rejections.nodeIds) nodeIds.add(id)
    if (isRejected(task) && task.statusVersion >= since) nodeIds.add(task.nodeId)
  }
  lastAnswers.set(view, { key, rejections: { nodeIds, since } })
  return { nodeIds, since }
}

/** Returns the new task with the rejections inherited from the last task of its slot. */
export function withRejections(view: StoreView, task: Task): Task {
  const last = task.nodeId === '' ? newest(view.tasksOfSlot(task.serviceId, task.slot)) : undefined
  if (last?.specVersion !== task.specVersion || !(last.rejections || isRejected(last))) return task
  const known = rejectionsOf(view, task)
  const own = last.rejections && last.rejections.since >= known.since ? last.rejections : undefined
  const latest = isRejected(last) ? [last.nodeId] : []
  const earlier = (own?.nodeIds ?? []).filter((id) => !latest.includes(id))
  const ofSlot = new Set([...earlier, ...latest])
  const nodeIds = [...[...known.nodeIds].filter((id) => !ofSlot.has(id)), ...ofSlot].slice(-MAX_REJECTING_NODES)
  const repeats = own && isRejected(last) ? own.repeats + Number(own.nodeIds.includes(last.nodeId)) : 0
  return nodeIds.length > 0 ? { ...task, rejections: { nodeIds, repeats, since: known.since } } : task
}

/**
 * The nodes to retry when all suitable nodes have rejected the slot's tasks, least recently tried first. Only every second attempt uses
 * this list, in order to find a node that has been repaired. For the other attempts the list is empty and the task is spread normally,
 * which is better if the cause, such as a registry outage, has ended on all nodes.
 */
export function nodesToRetry({ rejections }: Task): readonly string[] {
  return rejections && rejections.repeats % 2 === 1 ? rejections.nodeIds : []
}

function isRejected(task: Task): boolean {
  return task.status.state === 'rejected' && task.nodeId !== ''
}

function isAcceptedAfterAll({ rejections, nodeId, status }: Task): boolean {
  const isPrepared = ['ready', 'starting', 'running', 'complete', 'failed'].includes(status.state)
  return isPrepared && rejections?.nodeIds.includes(nodeId) === true
}
