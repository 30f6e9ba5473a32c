// Before a task stops, all nodes withdraw its end points: their kernels send the task no new connections. For each such
// task, this table lists the nodes that have not confirmed yet. When all have confirmed, the task's worker is told and
// can stop the container. Pure.

import { groupBy } from '../../lib/collections/group-by.ts'
import { SetMap } from '../../lib/collections/set-map.ts'

/**
 * How long a task waits for nodes that do not confirm, for example because their swarmd-net hangs. After this time the
 * task stops without their confirmation, so that updates and removals finish.
 */
export const WITHDRAWAL_MAX_MS = 60_000

interface Withdrawal {
  readonly nodeId: string
  readonly sinceMs: number
  readonly waiting: Set<string>
}

export interface OverdueWithdrawals {
  readonly nodeIds: readonly string[]
  readonly taskIds: readonly string[]
}

export class Withdrawals {
  /** The withdrawals that still wait for confirmations, by task id, the oldest first. */
  readonly #open = new Map<string, Withdrawal>()
  /** completed withdrawals of tasks that still run: task id → id of the node on which the task runs */
  readonly #done = new Map<string, string>()
  /** Two indexes from a node id to task ids, so that handling a node that connects or leaves needs no scan of all withdrawals. */
  readonly #awaitedFrom = new SetMap()
  readonly #doneOn = new SetMap()
  /**
   * The ids of nodes that have not confirmed a withdrawal within WITHDRAWAL_MAX_MS. Withdrawals do not wait for them until they answer
   * again.
   */
  readonly #silent = new Set<string>()
  readonly #tell: (nodeId: string, taskIds: readonly string[]) => void

  /** @param tell informs the worker on `nodeId` that no node sends new connections to these tasks, which run there */
  constructor(tell: (nodeId: string, taskIds: readonly string[]) => void) {
    this.#tell = tell
  }

  /**
   * Starts the withdrawal of a task.
   * @param nodes the ids of the nodes that have to confirm it
   */
  begin(task: { readonly id: string; readonly nodeId: string }, nodes: Iterable<string>, nowMs: number): void {
    const waiting = new Set([...nodes].filter((nodeId) => !this.#silent.has(nodeId)))
    this.forget(task.id)
    for (const nodeId of waiting) this.#awaitedFrom.add(nodeId, task.id)
    this.#open.set(task.id, { nodeId: task.nodeId, sinceMs: nowMs, waiting })
    if (waiting.size === 0) this.#finish([task.id])
  }

  /** The node has confirmed that it has withdrawn these tasks. */
  acknowledged(nodeId: string, taskIds: Iterable<string>): void {
    this.#silent.delete(nodeId)
    this.#without(nodeId, taskIds)
  }

  /** The node is gone, so no withdrawal waits for it any more. */
  left(nodeId: string): void {
    this.#silent.delete(nodeId)
    this.#without(nodeId, this.awaitedFrom(nodeId))
  }

  /** Tasks whose withdrawal the node has not confirmed. */
  awaitedFrom(nodeId: string): readonly string[] {
    return [...this.#awaitedFrom.of(nodeId)]
  }

  /** Tasks of the node that are withdrawn on all nodes and still run. */
  doneOn(nodeId: string): readonly string[] {
    return [...this.#doneOn.of(nodeId)]
  }

  /**
   * Ends withdrawals that have waited too long.
   * @returns the nodes that did not confirm, and the tasks that waited for them
   */
  expire(nowMs: number): OverdueWithdrawals | undefined {
    const overdue: (readonly [string, Withdrawal])[] = []
    for (const [taskId, open] of this.#open) {
      if (nowMs - open.sinceMs < WITHDRAWAL_MAX_MS) break
      overdue.push([taskId, open])
    }
    if (overdue.length === 0) return undefined
    const nodeIds = new Set(overdue.flatMap(([, { waiting }]) => [...waiting]))
    const taskIds = overdue.map(([taskId]) => taskId)
    for (const nodeId of nodeIds) this.#silent.add(nodeId)
    this.#finish(taskIds)
    for (const nodeId of nodeIds) this.#without(nodeId, this.awaitedFrom(nodeId))
    return { nodeIds: [...nodeIds].sort(), taskIds: taskIds.sort() }
  }

  forget(taskId: string): void {
    for (const nodeId of this.#open.get(taskId)?.waiting ?? []) this.#awaitedFrom.delete(nodeId, taskId)
    this.#doneOn.delete(this.#done.get(taskId) ?? '', taskId)
    this.#open.delete(taskId)
    this.#done.delete(taskId)
  }

  clear(): void {
    this.#open.clear()
    this.#done.clear()
    this.#awaitedFrom.clear()
    this.#doneOn.clear()
    this.#silent.clear()
  }

  #without(nodeId: string, taskIds: Iterable<string>): void {
    const complete: string[] = []
    for (const taskId of taskIds) {
      const open = this.#open.get(taskId)
      this.#awaitedFrom.delete(nodeId, taskId)
      if (open?.waiting.delete(nodeId) && open.waiting.size === 0) complete.push(taskId)
    }
    this.#finish(complete)
  }

  #finish(taskIds: readonly string[]): void {
    const done = taskIds.flatMap((taskId) => {
      const open = this.#open.get(taskId)
      return open ? [{ taskId, nodeId: open.nodeId }] : []
    })
    for (const { taskId, nodeId } of done) {
      this.forget(taskId)
      this.#done.set(taskId, nodeId)
      this.#doneOn.add(nodeId, taskId)
    }
    for (const [nodeId, tasks] of groupBy(done, (one) => one.nodeId))
      this.#tell(
        nodeId,
        tasks.map(({ taskId }) => taskId),
      )
  }
}
