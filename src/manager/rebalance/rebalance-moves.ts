// Chooses the moves that spread a service's tasks as the scheduler would place them now: evenly over the values of the placement
// preferences, then by the number of the service's tasks on each node, then by the number of all tasks on each node. A move is useful only
// if the task's node has at least two tasks more than the target node; otherwise the result would be just as uneven. No task moves
// to a node with more broken tunnels than its own, because fewer clients would reach it there. Pure.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { MoveUnderWay } from '../orchestrator/rebalance-run.ts'
import type { ClusterMap } from '../placement/cluster-map.ts'
import type { SharedFilter } from '../placement/filter.ts'
import { passes } from '../placement/filters.ts'
import { MAX_FAILURES, type NodeInfo } from '../placement/node-info.ts'
import { spreadLabels } from '../placement/placement.ts'
import { labelOf } from '../tasks/constraint.ts'
import { isLive, isReadyAndActive, newest } from '../tasks/slots.ts'

export interface Move {
  readonly task: Task
  readonly toNodeId: string
  /** text for users: why the move is useful, such as "web1 has 3 tasks of the service, web2 1" */
  readonly reason: string
}

export interface MoveRequest {
  /** movable tasks of one service, with the service's current spec */
  readonly tasks: readonly Task[]
  /** ids of the target nodes; empty: any node */
  readonly onto: readonly string[]
  readonly filtersOf: (task: Task) => readonly SharedFilter[]
  readonly nowMs: number
}

/** A group of nodes that have equal values for all placement preferences. */
interface Place {
  readonly values: readonly string[]
  /**
   * The groups that contain these nodes, one for each placement preference. With spreading by zone and rack: their zone, then their rack.
   */
  branches: readonly Branch[]
  /** of the nodes with a movable task, the node with the most tasks */
  source: Load | undefined
  /** of the nodes that can take a task, the node with the fewest broken tunnels, and then with the fewest tasks */
  target: Load | undefined
}

interface Branch {
  readonly key: string
  tasks: number
}

interface Load {
  readonly info: NodeInfo
  readonly cutPeers: number
  readonly ofService: number
  readonly ofAll: number
}

/** The distribution of tasks after all moves that are planned or in progress. */
export class Balance {
  readonly #map: ClusterMap
  /** by node id: tasks that are about to leave the node and no longer count there */
  readonly #leaving = new Map<string, Task[]>()
  readonly #arrived: { readonly taskId: string; readonly nodeId: string }[] = []
  #planned = 0

  /** @param map the distribution of tasks now; planned moves are added to it, and `release` removes them again */
  constructor(map: ClusterMap, underWay: Iterable<MoveUnderWay>) {
    this.#map = map
    for (const { task, predecessor } of underWay) {
      if (predecessor && isLive(predecessor)) this.#leave(predecessor)
      if (!occupiesNode(task)) this.#arrive(task, task.nodeId)
    }
  }

  /** Returns the move that improves the distribution most; undefined if no move improves it. */
  next(request: MoveRequest): Move | undefined {
    const first = request.tasks[0]
    if (!first) return undefined
    const byNode = groupBy(request.tasks, (task) => task.nodeId)
    const places = this.#places(request, first, (nodeId) => byNode.has(nodeId))
    let best: { readonly source: Load; readonly target: Load; readonly gains: readonly Gain[] } | undefined
    for (const { source, branches: from, values: fromValues } of places) {
      if (!source) continue
      for (const { target, branches: to, values: toValues } of places) {
        if (!target || target.info === source.info || target.cutPeers > source.cutPeers) continue
        const labels = spreadLabels(first)
        const levels = labels.map((label, at) =>
          gain(from[at]!.key === to[at]!.key, from[at]!.tasks, to[at]!.tasks, (x, y) => {
            const name = (value: string | undefined) => `${label}=${value}`
            return `${name(fromValues[at])} has ${countText(x, 'task')} of the service, ${name(toValues[at])} ${y}`
          }),
        )
        const [x, y] = [hostnameOf(source.info), hostnameOf(target.info)]
        levels.push(
          gain(
            false,
            source.ofService,
            target.ofService,
            (a, b) => `${x} has ${countText(a, 'task')} of the service, ${y} ${b}`,
          ),
        )
        levels.push(
          gain(false, source.ofAll, target.ofAll, (a, b) => `${x} has ${countText(a, 'task')} in all, ${y} ${b}`),
        )
        if (!best || compareGains(levels, best.gains) < 0) best = { source, target, gains: levels }
      }
    }
    const decisive = best?.gains.find(({ change }) => change !== 0)
    if (!best || !decisive || decisive.change > 0) return undefined
    const task = newest(byNode.get(best.source.info.node.id)!)!
    return { task, toNodeId: best.target.info.node.id, reason: decisive.text() }
  }

  /** Counts the task on the move's target node, and no longer on its present node. */
  begin({ task, toNodeId }: Move): void {
    this.#leave(task)
    this.#arrive({ ...task, id: `planned-${++this.#planned}` }, toNodeId)
  }

  /** Removes the planned moves from the map. Do not use this object afterwards. */
  release(): void {
    for (const { taskId, nodeId } of this.#arrived) this.#map.get(nodeId)?.remove(taskId)
  }

  #arrive(task: Task, nodeId: string): void {
    this.#arrived.push({ taskId: task.id, nodeId })
    this.#map.get(nodeId)?.put({ ...task, nodeId, status: { ...task.status, state: 'assigned' } })
  }

  #leave(task: Task): void {
    const there = this.#leaving.get(task.nodeId)
    if (there) there.push(task)
    else this.#leaving.set(task.nodeId, [task])
  }

  #places(
    { onto, filtersOf, nowMs }: MoveRequest,
    first: Task,
    hasTask: (nodeId: string) => boolean,
  ): readonly Place[] {
    const filters = filtersOf(first)
    const labels = spreadLabels(first)
    const places = new Map<string, Place>()
    const branches = new Map<string, Branch>()
    const nodes = [...this.#map.nodes()].sort((a, b) => compareText(a.node.id, b.node.id))
    for (const info of nodes) {
      const load = this.#load(info, first.serviceId)
      const values = labels.map((label) => labelOf(info.node, label) ?? '')
      const path = values.map((_, at) => {
        const key = JSON.stringify(values.slice(0, at + 1))
        const branch = branches.get(key) ?? { key, tasks: 0 }
        branches.set(key, branch)
        branch.tasks += load.ofService
        return branch
      })
      const key = JSON.stringify(values)
      const place = places.get(key) ?? { values, branches: path, source: undefined, target: undefined }
      places.set(key, place)
      // The orchestrator itself replaces the tasks of nodes that are down or drained, and paused nodes keep their tasks.
      const isSource = hasTask(info.node.id) && isReadyAndActive(info.node)
      if (isSource && (!place.source || isFuller(load, place.source))) place.source = load
      if (onto.length > 0 && !onto.includes(info.node.id)) continue
      if (place.target && !isBetterTarget(load, place.target)) continue
      if (info.recentFailures(first.serviceId, first.specVersion, nowMs) >= MAX_FAILURES) continue
      if (passes(filters, info)) place.target = load
    }
    return [...places.values()]
  }

  #load(info: NodeInfo, serviceId: string): Load {
    const leaving = this.#leaving.get(info.node.id) ?? []
    const ofService = info.activeOf(serviceId) - leaving.filter((task) => task.serviceId === serviceId).length
    return { info, cutPeers: info.cutPeers, ofService, ofAll: info.active - leaving.length }
  }
}

/**
 * How a move changes the distribution at one level: between the values of one placement preference, or between nodes. A
 * negative `change` is an improvement.
 */
interface Gain {
  readonly change: number
  readonly text: () => string
}

/**
 * Rates a move from a node with `x` tasks to a node with `y` tasks. The sum of the squared task counts is lowest if the
 * tasks are spread evenly; `change` is half of what the move adds to this sum. With `same`, both nodes are in the same
 * group, so nothing changes.
 */
function gain(same: boolean, x: number, y: number, text: (x: number, y: string | number) => string): Gain {
  return { change: same ? 0 : y - x + 1, text: () => text(x, y === 0 ? 'none' : y) }
}

function compareGains(a: readonly Gain[], b: readonly Gain[]): number {
  for (const [at, { change }] of a.entries()) if (change !== b[at]!.change) return change - b[at]!.change
  return 0
}

function isFuller(a: Load, b: Load): boolean {
  return a.ofService === b.ofService ? a.ofAll > b.ofAll : a.ofService > b.ofService
}

function isBetterTarget(a: Load, b: Load): boolean {
  return a.cutPeers === b.cutPeers ? isFuller(b, a) : a.cutPeers < b.cutPeers
}

function hostnameOf({ node }: NodeInfo): string {
  return node.description.Hostname || node.id
}
