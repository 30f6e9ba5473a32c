// Decides when a node is down. Pure: a table of deadlines for the dispatcher. A node's deadline depends on what happened:
//
// - If the connection is open but silent, the network is broken or the process hangs. The node then gets one heartbeat period, counted from
//   the time at which the leader has asked for the next heartbeat.
// - If the connection was closed without a goodbye, swarmd has crashed or restarts, and its containers still run. The node then gets 10 s,
//   or one heartbeat period if that is longer.
// - If the node has announced a planned stop, it gets the announced time, at most 60 s. If a witness (api/messages/witness.ts) reports in place of
//   the stopped swarmd, the node is also down when that witness has been silent for a heartbeat period.
// - After an election, every node gets the same time as after a crash. That time grows while other nodes are still connecting, because the
//   leader of a large cluster needs a while to accept them all.
// - The same holds after the leader was stalled for so long that workers may have given up their sessions.
// - If many nodes of a large cluster are silent, `EvictionLimiter` may extend the deadline of a node that has announced no stop.

import { type PeriodTimes, TIMES, timesAt } from '../../api/times.ts'
import { EvictionLimiter, type Verdict } from './eviction-limiter.ts'

export class Liveness {
  readonly #heartbeatMs: () => number
  readonly #deadlines = new Map<string, number>()
  readonly #restsUntil = new Map<string, number>()
  /** nodes that have sent nothing since an election or a stall */
  readonly #expected = new Set<string>()
  /** nodes whose connection has closed without a goodbye */
  readonly #broken = new Set<string>()
  /** nodes that have announced their stop */
  readonly #planned = new Set<string>()
  #limiter = new EvictionLimiter()
  #lastArrivalMs = Number.NEGATIVE_INFINITY

  constructor(heartbeatMs: () => number) {
    this.#heartbeatMs = heartbeatMs
  }

  get #times(): PeriodTimes {
    return timesAt(this.#heartbeatMs())
  }

  /** The number of nodes that are not down, with or without a session. */
  get size(): number {
    return this.#deadlines.size
  }

  /** When a node last made contact for the first time since an election or a stall of the leader. */
  get lastArrivalMs(): number {
    return this.#lastArrivalMs
  }

  isExpected(nodeId: string): boolean {
    return this.#expected.has(nodeId)
  }

  isSpared(nodeId: string): boolean {
    return this.#limiter.spares(nodeId)
  }

  /** Whether the node has not connected since an election or a stall of the leader, or is overdue but not marked down yet. */
  isMissing(nodeId: string): boolean {
    return this.isExpected(nodeId) || this.isSpared(nodeId)
  }

  get sparesAny(): boolean {
    return this.#limiter.sparesAny
  }

  expectedNodes(): readonly string[] {
    return [...this.#expected]
  }

  /** Whether nodes are still reconnecting after an election or a stall, so that the missing ones may just be at the end of the queue. */
  areArriving(nowMs: number): boolean {
    const graceMs = Math.min(this.#times.returnMs, this.#deadlines.size * TIMES.arrivalMsPerNode)
    return nowMs < this.#lastArrivalMs + graceMs
  }

  heard(nodeId: string, nowMs: number): void {
    if (this.#expected.delete(nodeId)) this.#lastArrivalMs = nowMs
    this.#broken.delete(nodeId)
    this.#planned.delete(nodeId)
    this.#limiter.release(nodeId)
    this.#deadlines.set(nodeId, Math.max(nowMs, this.#restsUntil.get(nodeId) ?? nowMs) + this.#times.downMs)
  }

  /** The leader has told the node to send nothing for a while, so its silence counts from `untilMs` on. */
  rests(nodeId: string, untilMs: number): void {
    this.#restsUntil.set(nodeId, untilMs)
    this.#deadlines.set(nodeId, untilMs + this.#times.downMs)
  }

  /** Call this when the node's witness (api/messages/witness.ts) reports that its containers run. The next report is due within `withinMs`. */
  witnessed(nodeId: string, nowMs: number, withinMs: number): void {
    this.#expected.delete(nodeId)
    this.#broken.delete(nodeId)
    this.#announces(nodeId)
    this.#deadlines.set(nodeId, nowMs + Math.min(withinMs, this.#times.downMs))
  }

  /**
   * Call this when the node's connection has closed.
   * @param announcedMs duration of a planned stop; undefined if the node has announced none
   */
  closed(nodeId: string, nowMs: number, announcedMs: number | undefined): void {
    if (announcedMs === undefined) this.#broken.add(nodeId)
    else this.#announces(nodeId)
    const grace = announcedMs === undefined ? this.#times.returnMs : Math.min(announcedMs, TIMES.plannedStopMs)
    this.#deadlines.set(nodeId, nowMs + Math.max(grace, 0))
  }

  #announces(nodeId: string): void {
    this.#planned.add(nodeId)
    this.#limiter.release(nodeId)
  }

  /** A new leader gives the node time to connect: as long as after a crash, but at least `graceMs`. */
  expected(nodeId: string, nowMs: number, graceMs = 0): void {
    this.#expected.add(nodeId)
    this.#deadlines.set(nodeId, nowMs + Math.max(this.#times.returnMs, graceMs))
  }

  /**
   * Call this after a long stall of the leader. A node's deadline is extended only once until it sends a message, so that a leader that
   * stalls repeatedly still detects dead nodes.
   */
  stalled(nowMs: number): void {
    for (const [nodeId, deadline] of this.#deadlines)
      if (!this.#expected.has(nodeId)) this.expected(nodeId, nowMs, deadline - nowMs)
  }

  /** Forgets everything that was observed during an earlier leadership. */
  clear(): void {
    this.#deadlines.clear()
    this.#restsUntil.clear()
    this.#expected.clear()
    this.#broken.clear()
    this.#planned.clear()
    this.#limiter = new EvictionLimiter()
  }

  /** Call this if the record of an expired node could not be written: `expire` returns the node again. */
  again(nodeId: string, nowMs: number): void {
    if (!this.#deadlines.has(nodeId)) this.#deadlines.set(nodeId, nowMs)
  }

  forget(nodeId: string): void {
    this.#deadlines.delete(nodeId)
    this.#restsUntil.delete(nodeId)
    this.#expected.delete(nodeId)
    this.#broken.delete(nodeId)
    this.#planned.delete(nodeId)
    this.#limiter.release(nodeId)
  }

  /** The earliest deadline of a node that the `EvictionLimiter` does not keep from going down; Infinity if there is none. */
  get firstDeadlineMs(): number {
    let firstMs = Infinity
    for (const [nodeId, deadline] of this.#deadlines)
      if (deadline < firstMs && !this.isSpared(nodeId)) firstMs = deadline
    return firstMs
  }

  /**
   * Lets the `EvictionLimiter` decide which overdue nodes are spared, that is, not marked down yet. Call this before `expire`.
   * @param leastLosses how many nodes may always go down at once; Infinity for no limit
   * @param isDrained tells whether a node is drained. Such a node is never spared, because its tasks are replaced anyway.
   */
  spare(nowMs: number, leastLosses: number, isDrained: (nodeId: string) => boolean): Verdict {
    const silent = this.#due(nowMs).filter((nodeId) => !this.#planned.has(nodeId))
    for (const nodeId of silent.filter(isDrained)) this.#limiter.release(nodeId)
    const due = silent.filter((nodeId) => !isDrained(nodeId))
    if (due.length === 0) return { spared: [], bypassed: [] }
    const { downMs, returnMs } = this.#times
    const late = [...this.#deadlines].flatMap(([id, deadline]) => {
      const isLate = deadline < nowMs + downMs / 2 || this.#expected.has(id) || this.#broken.has(id)
      return isLate && !this.#planned.has(id) ? id : []
    })
    const nodes = this.#deadlines.size
    return this.#limiter.evaluate({ due, late, nodes, leastLosses, returnMs }, nowMs)
  }

  /** Nodes whose deadline has passed, sorted. Each is returned once. */
  expire(nowMs: number): readonly string[] {
    const gone = this.#due(nowMs).filter((nodeId) => !this.isSpared(nodeId))
    for (const nodeId of gone) this.forget(nodeId)
    return gone.sort()
  }

  #due(nowMs: number): string[] {
    const areArriving = this.areArriving(nowMs)
    const due: string[] = []
    for (const [nodeId, deadline] of this.#deadlines) {
      if (deadline <= nowMs && !(areArriving && this.#expected.has(nodeId))) due.push(nodeId)
    }
    return due
  }
}
