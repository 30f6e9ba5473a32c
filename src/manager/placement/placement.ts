// Chooses nodes for a group of equal tasks. The tasks are spread evenly over the values of each placement preference. Among nodes with the
// same values, these criteria decide in order: the service's current spec does not keep failing on the node, fewer broken tunnels, fewer
// tasks of the service, fewer tasks in all, lower node id. Pure, so the same state gives the same placement.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { labelOf } from '../tasks/constraint.ts'
import { hasEnded, isLive, newest } from '../tasks/slots.ts'
import { MAX_FAILURES, type NodeInfo } from './node-info.ts'

/** One function for each placement preference, in the order of the preferences; it returns a node's value. */
export type Spread = readonly ((info: NodeInfo) => string)[]

export interface PlacementRequest {
  readonly serviceId: string
  readonly specVersion: number
  readonly count: number
  readonly spread: Spread
  readonly nodes: Iterable<NodeInfo>
  readonly nowMs: number
  /** by node id: how many of the service's tasks do not count, because they are being replaced */
  readonly replaced?: ReadonlyMap<string, number>
  /** Checks a node before the first task is placed; called once for each node. */
  readonly admits?: (info: NodeInfo) => boolean
  /** Whether the node can take another task in addition to the tasks placed so far. */
  readonly fits: (info: NodeInfo) => boolean
  /** Places the next task on the node and updates the node's counts before it returns. */
  readonly place: (info: NodeInfo) => void
}

/**
 * A group of nodes in the tree of placement preferences. If tasks are spread over zones and then over racks, for
 * example, the root's children are the zones, and their children are the racks.
 */
class Branch {
  readonly #children = new Map<string, Branch>()
  #order: readonly Branch[] | undefined
  readonly #nodes: Ranked[] = []
  /** number of the service's tasks on all nodes of the branch, including full nodes */
  tasks = 0
  exhausted = false

  child(value: string): Branch {
    let child = this.#children.get(value)
    if (!child) {
      child = new Branch()
      this.#children.set(value, child)
    }
    return child
  }

  /** Adds a node to a branch without children. The branch keeps its nodes in a heap, with the best node first. */
  push(node: Ranked): void {
    const heap = this.#nodes
    let at = heap.length
    heap.push(node)
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!before(node, heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = node
  }

  /** Places one task in the branch; false if no node can take it. */
  placeOne(request: PlacementRequest): boolean {
    this.#order ??= [...this.#children].sort(([a], [b]) => compareText(a, b)).map(([, branch]) => branch)
    for (;;) {
      if (this.#order.length === 0) return this.#placeOnBest(request)
      let best: Branch | undefined
      for (const child of this.#order) if (!child.exhausted && (!best || child.tasks < best.tasks)) best = child
      if (!best) return this.#exhaust()
      if (best.placeOne(request)) {
        this.tasks++
        return true
      }
    }
  }

  #placeOnBest(request: PlacementRequest): boolean {
    while (this.#nodes.length > 0) {
      const { info } = this.#nodes[0]!
      if (!request.fits(info)) {
        this.#pop()
        continue
      }
      request.place(info)
      this.tasks++
      this.#sink(ranked(info, request))
      return true
    }
    return this.#exhaust()
  }

  #exhaust(): false {
    this.exhausted = true
    return false
  }

  #pop(): void {
    const last = this.#nodes.pop()
    if (last && this.#nodes.length > 0) this.#sink(last)
  }

  /** Puts `node` at the root of the heap and moves it down to its position. */
  #sink(node: Ranked): void {
    const heap = this.#nodes
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++
      if (!before(heap[child]!, node)) break
      heap[at] = heap[child]!
      at = child
    }
    heap[at] = node
  }
}

/** A node with the numbers that decide its rank. They are looked up once, because a node is compared many times. */
interface Ranked {
  readonly info: NodeInfo
  readonly id: string
  readonly failures: number
  readonly cutPeers: number
  readonly ofService: number
  readonly active: number
}

/** The numbers by which `placeTasks` spreads one task, the most important first. Lower is better. */
export function rankOf(info: NodeInfo, all: readonly NodeInfo[], task: Task): readonly number[] {
  const spread = spreadOver(spreadLabels(task))
  const inBranches = spread.map((_, depth) =>
    all
      .filter((other) => spread.slice(0, depth + 1).every((valueFor) => valueFor(other) === valueFor(info)))
      .reduce((sum, other) => sum + other.activeOf(task.serviceId), 0),
  )
  return [...inBranches, info.cutPeers, info.activeOf(task.serviceId)]
}

function ranked(info: NodeInfo, { serviceId, specVersion, nowMs, replaced }: PlacementRequest): Ranked {
  const recent = info.recentFailures(serviceId, specVersion, nowMs)
  const failures = recent >= MAX_FAILURES ? recent : 0
  const { id } = info.node
  const leaving = replaced?.get(id) ?? 0
  return {
    info,
    id,
    failures,
    cutPeers: info.cutPeers,
    ofService: info.activeOf(serviceId) - leaving,
    active: info.active - leaving,
  }
}

function before(a: Ranked, b: Ranked): boolean {
  const order = a.failures - b.failures || a.cutPeers - b.cutPeers || a.ofService - b.ofService || a.active - b.active
  return order < 0 || (order === 0 && a.id < b.id)
}

export function spreadOver(labels: readonly string[]): Spread {
  return labels.map((label) => (info) => labelOf(info.node, label) ?? '')
}

/**
 * Places up to `count` tasks.
 * @returns how many tasks were placed
 */
export function placeTasks(request: PlacementRequest): number {
  const admits = request.admits ?? request.fits
  const root = new Branch()
  for (const info of request.nodes) {
    const node = ranked(info, request)
    let branch = root
    branch.tasks += node.ofService
    for (const valueFor of request.spread) {
      branch = branch.child(valueFor(info))
      branch.tasks += node.ofService
    }
    if (admits(info)) branch.push(node)
  }
  let placed = 0
  while (placed < request.count && root.placeOne(request)) placed++
  return placed
}

/** Returns the node labels over which the task is spread, in the order of its placement preferences. */
export function spreadLabels(task: Task): readonly string[] {
  const descriptors = (task.spec.Placement?.Preferences ?? []).map((one) => one.Spread?.SpreadDescriptor ?? '')
  return descriptors.filter((descriptor) => /^(node|engine)\.labels\../i.test(descriptor))
}

/**
 * By node id: the number of tasks that already have a successor in their slot, but were not told to stop yet. They must not count
 * when tasks are spread, or each successor would avoid its predecessor's node, and go to the nodes and zones of the other replicas.
 * @param tasks the tasks of one service
 */
export function replacedTasks(tasks: readonly Task[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  const live = tasks.filter((task) => task.slot > 0 && isLive(task) && !hasEnded(task))
  for (const [, slot] of groupBy(live, (task) => task.slot)) {
    const successor = newest(slot)
    for (const task of slot)
      if (task !== successor && occupiesNode(task)) counts.set(task.nodeId, (counts.get(task.nodeId) ?? 0) + 1)
  }
  return counts
}
