// The dispatcher's work for data planes: sends records to the nodes that need them. Before a task stops, it also makes all nodes withdraw
// the task's end points, which means that they stop sending new connections to the task.

import type { DataPlaneReport } from '../../api/networks/data-plane.ts'
import type { Node, Task } from '../../api/objects.ts'
import { timesAt } from '../../api/times.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { overlapProblems } from '../addresses/reported-routes.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { hasEndpoints, isDraining } from '../tasks/serving.ts'
import { DataPlaneIndex } from './data-plane-index.ts'
import type { RoutePortsOf } from './data-plane-records.ts'
import { PlannedGaps } from './planned-gaps.ts'
import { RecordPacer } from './record-pacer.ts'
import type { Session } from './session.ts'
import { Withdrawals } from './withdrawals.ts'

/**
 * The node with the new report of its data plane, and with a problem for each route that overlaps with a cluster network. If there is no
 * report to store, the node is returned unchanged.
 */
export function withDataPath(view: StoreView, node: Node, report: DataPlaneReport | undefined): Node {
  const dataPath = report && nextDataPath(node.dataPath, report)
  if (!dataPath) return node
  const own = dataPath.problems.filter(({ code }) => code !== 'ROUTE_OVERLAP')
  return { ...node, dataPath: { ...dataPath, problems: [...own, ...overlapProblems(view, dataPath.routes)] } }
}

/**
 * The report to store. If the data plane does not answer, only the problems are updated: its last keys and port stay,
 * because the kernel still uses them. The report of a data plane that has not joined the cluster yet is ignored.
 */
function nextDataPath(before: DataPlaneReport | undefined, report: DataPlaneReport): DataPlaneReport | undefined {
  if (report.problems.some(({ code }) => code === 'NOT_IN_CLUSTER')) return before
  const isDown = report.problems.some(({ code }) => code === 'DATA_PLANE_DOWN')
  return isDown && before ? { ...before, problems: report.problems } : report
}

export class DataPlaneDispatch {
  readonly index: DataPlaneIndex
  readonly pacer: RecordPacer
  readonly #view: StoreView
  readonly #clock: Clock
  readonly #log: Log
  readonly #heartbeatMs: () => number
  readonly #sessions: ReadonlyMap<string, Session>
  readonly #withdrawals: Withdrawals
  readonly #gaps: PlannedGaps
  /**
   * When a node announces its stop, all nodes send new connections to tasks on other nodes. This table tracks which nodes have yet to
   * confirm that. It reuses `Withdrawals`, with the id of the stopping node in place of a task id.
   */
  readonly #bypasses = new Withdrawals((nodeId) => this.#bypassed(nodeId))
  readonly #whenBypassed = new Map<string, () => void>()
  /** Nodes without a session whose containers may still run, with the time until which withdrawals wait for them. */
  readonly #away = new Map<string, number>()

  constructor(options: {
    readonly view: StoreView
    readonly sessions: ReadonlyMap<string, Session>
    readonly heartbeatMs: () => number
    readonly clock: Clock
    readonly log: Log
    readonly smallUpTo?: number | undefined
    readonly routePortsOf: RoutePortsOf
  }) {
    this.index = new DataPlaneIndex(options.view, options.smallUpTo, options.routePortsOf)
    this.pacer = new RecordPacer(options.clock, options.sessions)
    this.#gaps = new PlannedGaps(options.view, options.clock, (serviceId, hold) => this.index.setHold(serviceId, hold))
    this.#view = options.view
    this.#clock = options.clock
    this.#log = options.log
    this.#heartbeatMs = options.heartbeatMs
    this.#sessions = options.sessions
    this.#withdrawals = new Withdrawals((nodeId, taskIds) => this.#withdrawn(nodeId, taskIds))
  }

  /**
   * Call this when this manager becomes the leader: all nodes are expected to connect soon, and the withdrawals of all
   * draining tasks start again.
   */
  lead(): void {
    this.index.load()
    this.#gaps.load()
    const untilMs = this.#clock.nowMs() + timesAt(this.#heartbeatMs()).returnMs
    for (const { id, status } of this.#view.list('node')) if (status.state !== 'down') this.#away.set(id, untilMs)
    for (const task of this.#view.list('task')) if (isDraining(task)) this.#withdraw(task)
  }

  clear(): void {
    this.index.clear()
    this.#gaps.clear()
    this.#withdrawals.clear()
    this.#bypasses.clear()
    this.#whenBypassed.clear()
    this.#away.clear()
  }

  /** Call this when a session begins, before it sends the node its initial data plane records. */
  begins(session: Session): void {
    const { nodeId } = session
    this.#away.delete(nodeId)
    // While the node was away, the other nodes withdrew its draining tasks. Its own kernel may still send these tasks
    // new connections, so their withdrawals start again for this node alone.
    for (const id of this.#withdrawals.doneOn(nodeId))
      this.#withdrawals.begin({ id, nodeId }, [nodeId], this.#clock.nowMs())
    for (const taskId of this.#withdrawals.awaitedFrom(nodeId)) session.awaitWithdrawal(taskId)
  }

  /** The node has confirmed that its kernel sends these tasks no new connections. */
  knows(nodeId: string, taskIds: readonly string[]): void {
    this.#withdrawals.acknowledged(nodeId, taskIds)
    this.#bypasses.acknowledged(nodeId, taskIds)
  }

  /** Calls `then` when all connected nodes have confirmed that they route around these tasks. The store must show the node as leaving. */
  bypass(nodeId: string, tasks: readonly Task[], then: () => void): void {
    const networkIds = [...new Set(tasks.flatMap(({ attachments }) => attachments.map(({ networkId }) => networkId)))]
    const sessions = this.#following(networkIds)
    this.#whenBypassed.set(nodeId, then)
    this.#bypasses.begin(
      { id: nodeId, nodeId },
      sessions.map((session) => session.nodeId),
      this.#clock.nowMs(),
    )
    for (const session of sessions) session.awaitWithdrawal(nodeId)
  }

  /**
   * The node's session has ended, and the node has not opened a new one.
   * @param announcedMs how long the node has said it will be away, if its stop was planned
   */
  ended(nodeId: string, announcedMs = Infinity): void {
    this.#bypasses.left(nodeId)
    if (announcedMs <= 0) this.gone(nodeId)
    else this.#away.set(nodeId, this.#clock.nowMs() + Math.min(announcedMs, timesAt(this.#heartbeatMs()).returnMs))
  }

  /** Call this when the node is down or removed: no withdrawal waits for it any more. */
  gone(nodeId: string): void {
    this.#away.delete(nodeId)
    this.#withdrawals.left(nodeId)
    this.#bypasses.left(nodeId)
  }

  /**
   * Call this regularly: ends holds that are over, and withdrawals that have waited too long for a node.
   * @param mayRun whether a node without a session still counts as running, although its usual deadline has passed
   */
  expire(nowMs: number, mayRun: (nodeId: string) => boolean): void {
    for (const [nodeId, untilMs] of this.#away) if (untilMs <= nowMs && !mayRun(nodeId)) this.gone(nodeId)
    this.#gaps.expire()
    this.#bypasses.expire(nowMs)
    const overdue = this.#withdrawals.expire(nowMs)
    if (overdue) this.#log.warn({ ...overdue }, 'stopping tasks although these nodes may still send them connections')
  }

  observe(events: readonly StoreEvent[]): void {
    let ingress = false
    this.#gaps.observe(events)
    for (const event of events) {
      const { old, new: next } = event
      this.index.observe(event)
      const [before, after] = [old, next].map((one) => (one?.kind === 'task' && isDraining(one) ? one : undefined))
      if (after && !before) this.#withdraw(after)
      else if (before && !after) this.#withdrawals.forget(event.id)
      if (event.objectKind === 'network' && [old, next].some((one) => one?.kind === 'network' && one.spec.Ingress))
        ingress = true
    }
    if (ingress) for (const session of this.#sessions.values()) session.ingressChanged()
  }

  #withdraw(task: Task): void {
    const networkIds = task.attachments.flatMap(({ networkId, addresses }) => (addresses.length > 0 ? [networkId] : []))
    if (networkIds.length === 0) return
    // If the service was removed, clients cannot reach the task by a port or name any more, so no node has to confirm
    // the withdrawal.
    const hasClients = this.#view.get('service', task.serviceId) !== undefined
    const sessions = hasClients ? this.#following(networkIds) : []
    const away = hasClients ? this.#awayFrom(networkIds) : []
    this.#withdrawals.begin(task, [...sessions.map(({ nodeId }) => nodeId), ...away], this.#clock.nowMs())
    for (const session of sessions) session.awaitWithdrawal(task.id)
  }

  #following(networkIds: readonly string[]): readonly Session[] {
    return [...this.index.followers(networkIds)].flatMap((nodeId) => this.#sessions.get(nodeId) ?? [])
  }

  /** The nodes without a session whose kernels may have end points of these networks. */
  #awayFrom(networkIds: readonly string[]): readonly string[] {
    if (this.#away.size === 0) return []
    if (networkIds.some((id) => id === this.#view.ingressNetwork()?.id)) return [...this.#away.keys()]
    return networkIds
      .flatMap((id) => this.#view.tasksUsingNetwork(id))
      .flatMap((task) => (hasEndpoints(task) && this.#away.has(task.nodeId) ? [task.nodeId] : []))
  }

  #bypassed(nodeId: string): void {
    this.#bypasses.forget(nodeId)
    this.#whenBypassed.get(nodeId)?.()
    this.#whenBypassed.delete(nodeId)
  }

  #withdrawn(nodeId: string, taskIds: readonly string[]): void {
    this.#log.debug({ nodeId, tasks: taskIds.length }, 'end points withdrawn on all nodes')
    this.#sessions.get(nodeId)?.send({ kind: 'withdrawn', taskIds })
  }
}
