// A slot is the place for one running task. In a replicated service, slots are numbered; in a global service, each node is a slot. When a
// task ends, the next task takes its slot, and two tasks may overlap for a moment.

import { isEndedByNode } from '../../api/convergence/failure-series.ts'
import { hasExited } from '../../api/convergence/slot-task.ts'
import type { Node, Task } from '../../api/objects.ts'
import { compareTaskStates, isTerminal } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { parseTime } from '../../lib/time/clock.ts'

export interface Slot {
  /** The slot's number or, in a global service, its node's id. */
  readonly key: string
  readonly slot: number
  /** the slot's node in a global service; otherwise empty */
  readonly nodeId: string
  readonly tasks: readonly Task[]
  /** tasks that were not told to stop */
  readonly live: readonly Task[]
}

/** Whether nobody has told the task to stop: its desired state is NEW to RUNNING, or COMPLETE. */
export function isLive(task: Task): boolean {
  return compareTaskStates(task.desiredState, 'complete') <= 0
}

export function hasEnded(task: Task): boolean {
  return isTerminal(task.status.state)
}

/** Whether the task has ended without being told to. Exit code 0 is a failure too, because a service's tasks should run until stopped. */
export function hasFailed(task: Task): boolean {
  return hasExited(task) && !isEndedByNode(task) && !task.isRetriedElsewhere
}

/** Whether an update has created the task, and has not seen the end of its start yet. */
export function isOnTrial({ origin, settledAt }: Task): boolean {
  return origin?.updateId !== undefined && settledAt === undefined
}

/** Whether the scheduler has tried to place the task and found no node. */
export function hasNoNode({ status }: Task): boolean {
  return status.state === 'pending' && status.error !== ''
}

/** Whether the task should run, and waits for the scheduler to assign it. */
export function awaitsNode(task: Task): boolean {
  return task.status.state === 'pending' && isLive(task)
}

/** Whether a worker may be running the task: it is assigned and has not ended. */
export function mayRun(task: Task): boolean {
  return compareTaskStates(task.status.state, 'assigned') >= 0 && !hasEnded(task)
}

export function isRunning(task: Task): boolean {
  return task.status.state === 'running' && isLive(task)
}

/** Whether the task does not run yet but should: it waits for a node, or its node is preparing the container. */
export function isStarting(task: Task): boolean {
  return isLive(task) && compareTaskStates(task.status.state, 'running') < 0
}

/** Whether the node must not run tasks: it is gone, down or drained. */
export function isInvalidNode(node: Node | undefined): boolean {
  return !node || isDown(node) || node.spec.Availability === 'drain'
}

export function isReadyAndActive({ status, spec }: Node): boolean {
  return status.state === 'ready' && (spec.Availability ?? 'active') === 'active'
}

export function isDown(node: Node | undefined): boolean {
  return !node || node.status.state === 'down'
}

/** Groups tasks into slots: by node for a global service (`byNode`), otherwise by slot number. */
export function slotsOf(tasks: readonly Task[], byNode: boolean): readonly Slot[] {
  const groups = groupBy(tasks, (task) => (byNode ? task.nodeId : task.slot))
  const slots = [...groups].map(([, group]): Slot => {
    const { slot, nodeId } = group[0]!
    const key = byNode ? nodeId : String(slot)
    return { key, slot, nodeId: byNode ? nodeId : '', tasks: group, live: group.filter(isLive) }
  })
  return slots.sort((a, b) => a.slot - b.slot || compareText(a.key, b.key))
}

/** The task's `Slot.key`, in a service that is not a job. */
export function slotKey({ slot, nodeId }: Task): string {
  return slot > 0 ? String(slot) : nodeId
}

/** When the task became due to start: when its predecessor was told to stop if it had to wait for that, otherwise at its creation. */
export function dueMs({ turnAt, meta }: Task): number {
  return parseTime(turnAt ?? meta.createdAt)
}

export function newest(tasks: readonly Task[]): Task | undefined {
  let last: Task | undefined
  for (const task of tasks) if (!last || isOlder(last, task)) last = task
  return last
}

export function isOlder(a: Task, b: Task): boolean {
  if (a.createdIndex !== b.createdIndex) return (a.createdIndex ?? 0) < (b.createdIndex ?? 0)
  if (a.meta.createdAt !== b.meta.createdAt) return a.meta.createdAt < b.meta.createdAt
  return a.meta.version === b.meta.version ? a.id < b.id : a.meta.version < b.meta.version
}
