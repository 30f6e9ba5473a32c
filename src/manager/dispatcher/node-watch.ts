// Keeps each node's state in the store: ready, unknown or down. `Liveness` says when a node's deadline has passed, and this file then
// writes the node's new state.
//
// After an election, a small cluster's nodes are unknown until they connect. In a large cluster, two writes for each node would delay their
// return, and new tasks would crowd on the first ones. So there, workers that have not connected yet stay ready as long as other workers
// keep reconnecting.

import { SESSION_CLOSE } from '../../api/messages/dispatcher.ts'
import type { Node } from '../../api/objects.ts'
import { timesAt } from '../../api/times.ts'
import type { Log } from '../../lib/log.ts'
import type { AwakeClock, Stall } from '../../lib/time/awake-clock.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { startOfWatch } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { AWAITED_AND_BYPASSED, isBypassedAsMissing, SPARED, SPARED_AND_BYPASSED } from '../tasks/missing-node.ts'
import { hasEnded } from '../tasks/slots.ts'
import type { Liveness } from './liveness.ts'
import type { NodeChange } from './node-writes.ts'
import type { Session } from './session.ts'

export interface NodeWatchOptions {
  readonly view: StoreView
  readonly sessions: ReadonlyMap<string, Session>
  readonly liveness: Liveness
  readonly heartbeatMs: () => number
  readonly isLarge: () => boolean
  readonly smallUpTo: number
  /** Changes the node's record. If the write fails, `failed` is called; by default the node's session is closed. */
  readonly write: (nodeId: string, change: NodeChange, failed?: () => void) => void
  /** Called before a node is written as down. It must remove the node's session. */
  readonly onDown: (nodeId: string) => void
  readonly clock: AwakeClock
  readonly log: Log
}

const AFTER_ELECTION = 'Node moved to "unknown" state due to leadership change in cluster'
/**
 * After an election in a large cluster, the workers that are still missing become `unknown` when no worker has reconnected for this long.
 */
const QUIET_PERIOD_MS = { least: 1_000, perNode: 3 } as const

export class NodeWatch {
  readonly #options: NodeWatchOptions
  /** the last stall of this manager for which deadlines were extended */
  #stall: Stall | undefined
  /** when this manager became the leader; set only while some nodes count as ready although they have not connected yet */
  #assumesReadySinceMs: number | undefined
  /**
   * When to start routing traffic around the nodes that have not connected since a restore: the time at which they would normally be down.
   */
  #bypassAtMs = Infinity

  constructor(options: NodeWatchOptions) {
    this.#options = options
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    const { view, liveness, heartbeatMs, isLarge, clock } = this.#options
    const nowMs = clock.nowMs()
    liveness.clear()
    this.#bypassAtMs = nowMs + timesAt(heartbeatMs()).returnMs
    this.#stall = clock.stalls.at(-1)
    const nodes = view.list('node').filter(({ status }) => status.state !== 'down')
    for (const node of nodes) liveness.expected(node.id, nowMs, awaitedForMs(node, clock.wallMs()))
    this.#assumesReadySinceMs = isLarge() ? nowMs : undefined
    this.#markUnknown(isLarge() ? nodesUnknownAfterElection(view) : nodes.map(({ id }) => id))
  }

  /** Call this for each message of a session after its `hello`. */
  heard(nodeId: string, nowMs: number): void {
    const { liveness, write, clock } = this.#options
    const wasMissing = liveness.isMissing(nodeId)
    liveness.heard(nodeId, nowMs)
    if (!wasMissing) return
    const readySince = formatTime(clock.wallMs())
    write(nodeId, (node) =>
      node.status.state === 'unknown' ? { ...withState(node, 'ready', ''), readySince } : undefined,
    )
  }

  /** Call this regularly, and at `Liveness.firstDeadlineMs`. */
  look(): void {
    const { view, liveness, clock } = this.#options
    this.#extendDeadlinesAfterStall()
    const nowMs = clock.nowMs()
    this.#spare(nowMs)
    const quietPeriodMs = Math.max(QUIET_PERIOD_MS.least, view.count('node') * QUIET_PERIOD_MS.perNode)
    if (nowMs >= Math.max(this.#assumesReadySinceMs ?? Infinity, liveness.lastArrivalMs) + quietPeriodMs) {
      this.#assumesReadySinceMs = undefined
      this.#markUnknown(liveness.expectedNodes())
    }
    for (const nodeId of liveness.expire(nowMs)) this.#down(nodeId)
    if (nowMs >= this.#bypassAtMs) this.#bypassAwaited()
  }

  /**
   * After a restore, the leader waits minutes for the nodes, and often some are lost. This routes traffic around the missing nodes
   * meanwhile.
   */
  #bypassAwaited(): void {
    const { liveness, write, clock } = this.#options
    this.#bypassAtMs = Infinity
    for (const nodeId of liveness.expectedNodes())
      write(nodeId, (node) =>
        liveness.isExpected(nodeId) && awaitedForMs(node, clock.wallMs()) > 0
          ? withState(node, 'unknown', AWAITED_AND_BYPASSED)
          : undefined,
      )
  }

  #markUnknown(nodeIds: readonly string[]): void {
    const { liveness, write } = this.#options
    for (const nodeId of nodeIds)
      write(nodeId, (node) =>
        node.status.state === 'ready' && liveness.isExpected(nodeId)
          ? withState(node, 'unknown', AFTER_ELECTION)
          : undefined,
      )
  }

  #spare(nowMs: number): void {
    const { view, liveness, isLarge, smallUpTo, write, log } = this.#options
    // In a large cluster, half of `smallUpTo` nodes may always go down at once. That is enough for the loss of a whole rack, but less than
    // a majority of the nodes. A small cluster has no limit, except while nodes are still spared from the time when it was large.
    const leastLosses = isLarge() || liveness.sparesAny ? Math.floor(smallUpTo / 2) : Infinity
    const isDrained = (nodeId: string): boolean => view.get('node', nodeId)?.spec.Availability === 'drain'
    const { spared, bypassed } = liveness.spare(nowMs, leastLosses, isDrained)
    if (spared.length > 0) log.warn({ nodes: spared.length }, SPARED)
    const mark = (nodeId: string, message: string): void =>
      write(nodeId, (node) => {
        // An earlier leader, or the wait after a restore, may have bypassed the node already.
        const next = isBypassedAsMissing(node) ? SPARED_AND_BYPASSED : message
        const isNews = node.status.state !== 'down' && node.status.message !== next
        return isNews && liveness.isSpared(nodeId) ? withState(node, 'unknown', next) : undefined
      })
    for (const nodeId of spared) mark(nodeId, SPARED)
    for (const nodeId of bypassed) mark(nodeId, SPARED_AND_BYPASSED)
  }

  /**
   * Gives workers time to reconnect after a long stall of this manager's process. The stall itself needs no correction, because
   * `AwakeClock` does not count that time.
   */
  #extendDeadlinesAfterStall(): void {
    const { sessions, liveness, heartbeatMs, write, clock, log } = this.#options
    const { stalls } = clock
    const news = stalls.slice(this.#stall ? stalls.indexOf(this.#stall) + 1 : 0)
    this.#stall = stalls.at(-1)
    const stalledMs = Math.round(news.reduce((sum, { durationMs }) => sum + durationMs, 0))
    if (stalledMs < timesAt(heartbeatMs()).stallMs) return
    log.warn({ stalledMs }, 'this manager stood still, or its clock jumped: waiting for the nodes')
    liveness.stalled(clock.nowMs())
    const readySince = formatTime(clock.wallMs())
    for (const nodeId of sessions.keys()) write(nodeId, (node) => ({ ...node, readySince }))
  }

  #down(nodeId: string): void {
    const { sessions, liveness, write, onDown, clock, log } = this.#options
    sessions.get(nodeId)?.close(SESSION_CLOSE.expired, 'heartbeat missed')
    onDown(nodeId)
    log.warn({ nodeId }, 'node is down')
    const downSince = formatTime(clock.wallMs())
    const down: NodeChange = (node) =>
      sessions.has(nodeId) || node.status.state === 'down'
        ? undefined
        : { ...withState(node, 'down', 'heartbeat failure'), downSince }
    // If the write fails, the node expires again in the next call of `look`.
    write(nodeId, down, () => {
      if (!sessions.has(nodeId)) liveness.again(nodeId, clock.nowMs())
    })
  }
}

/** How much longer the node has to connect after a restore of a backup; 0 or less if it is not awaited. */
function awaitedForMs({ awaitedUntil, awaitedMs }: Node, nowMs: number): number {
  if (!awaitedUntil) return 0
  const untilMs = parseTime(awaitedUntil)
  if (awaitedMs === undefined) return untilMs - nowMs
  return startOfWatch(untilMs - awaitedMs, awaitedMs, { nowMs, steadySinceMs: nowMs }) + awaitedMs - nowMs
}

/**
 * The nodes that become unknown after an election even in a large cluster: managers, because one of them is probably lost, and nodes that
 * run a task of a scheduled job. Such a task may have ended meanwhile, and a schedule waits for the node's report only if the node is
 * unknown.
 */
function nodesUnknownAfterElection(view: StoreView): readonly string[] {
  const runs = view.list('service').flatMap(({ id, schedule }) => (schedule ? view.tasksOfService(id) : []))
  const withRuns = runs.flatMap((task) => (task.nodeId && !hasEnded(task) ? [task.nodeId] : []))
  return [...new Set([...view.managers().map(({ id }) => id), ...withRuns])]
}

function withState(node: Node, state: Node['status']['state'], message: string): Node {
  return { ...node, status: { ...node.status, state, message } }
}
