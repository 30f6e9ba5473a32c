// The scheduler's map of the nodes, with their free resources and their tasks. Each new leader builds the map from the store and then
// updates it with events. The map also contains assignments that are proposed but not applied yet.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import { RecentMap } from '../../lib/collections/recent-map.ts'
import { SetMap } from '../../lib/collections/set-map.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { hasEnded } from '../tasks/slots.ts'
import type { SharedFilter } from './filter.ts'
import { keepsRoom, mayKeepRoom } from './kept-room.ts'
import { NodeInfo } from './node-info.ts'
import { NodeRanking } from './node-ranking.ts'
import { spreadOver } from './placement.ts'
import { tasksInSlotOf } from './slot-room.ts'

/** The most node rankings that are cached. Each takes about 0.5 MB with 5,000 nodes, and must be notified of every change. */
const MAX_RANKINGS = 32

export class ClusterMap {
  readonly #nodes = new Map<string, NodeInfo>()
  /** by service id: the nodes on which its tasks have failed; entries stay after those tasks are removed */
  readonly #failedOn = new SetMap()
  #rankings = new RecentMap<string, NodeRanking>(MAX_RANKINGS)

  static of(view: StoreView): ClusterMap {
    const map = new ClusterMap()
    for (const _ of map.build(view)) void _
    return map
  }

  /**
   * Reads all nodes and their tasks. The caller may pause at each `yield`, but must pass all events that happen during
   * the pause to `observe`.
   */
  *build(view: StoreView): Iterable<undefined> {
    this.#nodes.clear()
    this.#failedOn.clear()
    this.#rankings = new RecentMap(MAX_RANKINGS)
    for (const { id } of view.list('node')) {
      const node = view.get('node', id)
      if (node && !this.#nodes.has(id)) this.#add(node, view)
      yield undefined
    }
  }

  /** All nodes, in no particular order. */
  nodes(): Iterable<NodeInfo> {
    return this.#nodes.values()
  }

  get(nodeId: string): NodeInfo | undefined {
    return this.#nodes.get(nodeId)
  }

  failedOn(serviceId: string): ReadonlySet<string> {
    return this.#failedOn.of(serviceId)
  }

  /**
   * Returns the nodes ranked for these filters and spread labels. The ranking is cached, and shared by tasks with the same requirements.
   */
  ranking(filters: readonly SharedFilter[], spreadLabels: readonly string[]): NodeRanking {
    const shared = filters.filter(({ isOfService }) => !isOfService)
    const key = JSON.stringify([spreadLabels, shared.map(({ what, asks }) => [what, asks])])
    const ranking = this.#rankings.get(key) ?? new NodeRanking(this.#nodes, shared, spreadOver(spreadLabels))
    this.#rankings.set(key, ranking)
    return ranking
  }

  /**
   * Adds a task whose assignment is proposed to its node, so that its resources count as used. Call `confirm` when the proposal is
   * answered.
   */
  propose(task: Task): void {
    this.#nodes.get(task.nodeId)?.put(task)
    this.#changed(task.nodeId)
  }

  /** As `NodeInfo.keepFor`, on the node that the task names. `confirm` frees that room. */
  keepFor(task: Task): boolean {
    const isKept = this.#nodes.get(task.nodeId)?.keepFor(task) !== undefined
    this.#changed(task.nodeId)
    return isKept
  }

  /** Updates the map. Returns true if the event has freed resources that a slot had kept for its next task (kept-room.ts). */
  observe(event: StoreEvent, view: StoreView): boolean {
    const { old, new: next } = event
    if (event.objectKind === 'node') {
      if (next?.kind !== 'node') this.#nodes.delete(event.id)
      else {
        const info = this.#nodes.get(next.id)
        if (info) info.node = next
        else this.#add(next, view)
        this.#keepRooms(view.tasksOfNode(next.id), view)
      }
      this.#changed(event.id)
      if (old?.kind === 'node' && old.status.state !== view.get('node', old.id)?.status.state) this.#peerStateChanged()
    } else if (event.objectKind === 'task') {
      return this.#observeSlot(old?.kind === 'task' ? old : undefined, next?.kind === 'task' ? next : undefined, view)
    } else if (event.objectKind === 'service' && !next) this.#failedOn.deleteAll(event.id)
    return false
  }

  /**
   * Call this when the proposal that assigns the task was answered: replaces the proposed assignment with the task's state in the store.
   */
  confirm(taskId: string, nodeId: string, view: StoreView): void {
    const task = view.get('task', taskId)
    const info = this.#nodes.get(nodeId)
    if (!task || task.nodeId !== nodeId || !occupiesNode(task)) info?.remove(taskId)
    else info?.put(task)
    if (task) this.#keepRooms([task], view)
    this.#changed(nodeId)
  }

  #observeSlot(old: Task | undefined, next: Task | undefined, view: StoreView): boolean {
    const task = next ?? old
    const staysOnNode = old && next && occupiesNode(old) && occupiesNode(next)
    const slot = task && !staysOnNode && mayKeepRoom(task) ? [task, ...tasksInSlotOf(view, task)] : []
    const isThere = ({ id, nodeId }: Task): boolean => this.#nodes.get(nodeId)?.has(id) === true
    const kept = slot.filter((one) => hasEnded(one) && isThere(one))
    this.#observeTask(old, next, view)
    this.#keepRooms(slot.slice(1), view)
    return !kept.every(isThere)
  }

  #keepRooms(tasks: readonly Task[], view: StoreView): void {
    for (const task of tasks) {
      const info = hasEnded(task) && mayKeepRoom(task) ? this.#nodes.get(task.nodeId) : undefined
      if (!info) continue
      if (keepsRoom(view, task)) info.keep(task)
      else if (!info.remove(task.id)) continue
      this.#changed(task.nodeId)
    }
  }

  #observeTask(old: Task | undefined, next: Task | undefined, view: StoreView): void {
    const task = next ?? old
    if (!task?.nodeId) return
    const info = this.#nodes.get(task.nodeId)
    if (!info) return
    if (next && occupiesNode(next) ? info.put(next) : info.remove(task.id)) this.#changed(task.nodeId)
    if (!next || !isFailure(next) || !old || old.status.state === next.status.state) return
    noteFailure(info, next)
    this.#failed(next, view)
  }

  #failed({ serviceId, nodeId }: Task, view: StoreView): void {
    if (view.get('service', serviceId)) this.#failedOn.add(serviceId, nodeId)
  }

  /** A node's rank depends on whether the peers that it cannot reach are ready. */
  #peerStateChanged(): void {
    for (const { node } of this.#nodes.values()) if (node.dataPath?.brokenPaths) this.#changed(node.id)
  }

  #changed(nodeId: string): void {
    for (const ranking of this.#rankings.values()) ranking.changed(nodeId)
  }

  #add(node: Node, view: StoreView): void {
    this.#nodes.set(node.id, nodeInfoOf(node, view))
    for (const task of view.tasksOfNode(node.id)) if (isFailure(task)) this.#failed(task, view)
  }
}

export function nodeInfoOf(node: Node, view: StoreView): NodeInfo {
  const info = new NodeInfo(node, (id) => view.get('node', id)?.status.state === 'ready')
  for (const task of view.tasksOfNode(node.id)) {
    if (occupiesNode(task)) info.put(task)
    else if (isFailure(task)) noteFailure(info, task)
  }
  for (const task of view.tasksOfNode(node.id)) if (keepsRoom(view, task)) info.keep(task)
  return info
}

/**
 * Whether the task has failed and this counts against its node. Failures of global tasks do not count, because the scheduler did not choose
 * their node.
 */
function isFailure(task: Task): boolean {
  const isPlaced = task.slot > 0 || task.placement !== undefined
  return isPlaced && (task.status.state === 'failed' || task.status.state === 'rejected')
}

function noteFailure(info: NodeInfo, task: Task): void {
  const atMs = parseTime(task.status.timestamp)
  if (!Number.isNaN(atMs)) info.failed(task.serviceId, task.specVersion, atMs)
}
