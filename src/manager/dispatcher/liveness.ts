// Decides when a node is down. Pure: a table of deadlines for the dispatcher. How long a node has depends on what
// happened:
//
// - The connection is open but silent, because the network is broken or the process hangs: one heartbeat period, after
//   the pause that the leader has asked for.
// - The connection was closed without a goodbye, because swarmd has crashed or restarts. Its containers keep running:
//   10 s, or one heartbeat period if that is longer.
// - The node has announced a planned stop: the announced time, at most 60 s. While a witness reports for it, it
//   is also down when the witness has been silent for a heartbeat period.
// - A new leader was elected: as long as after a crash, and longer while other nodes still arrive. The leader of a large
//   cluster needs a while to accept all nodes, and those at the end of the queue are not down.
// - The leader stood still for so long that workers may have given up their sessions: as after an election.

import { returnMs } from '../../api/dispatcher.ts'
import { PLANNED_STOP_MS } from '../../api/witness.ts'

/**
 * After an election, each node that arrives gives the missing ones this much time from now, for each node of the cluster.
 * It is at most the time after a crash.
 */
const ARRIVAL_GRACE_MS_PER_NODE = 100

export class Liveness {
  readonly #heartbeatMs: () => number
  readonly #deadlines = new Map<string, number>()
  readonly #restsUntil = new Map<string, number>()
  /** nodes that have not connected since the election */
  readonly #expected = new Set<string>()
  #lastArrivalMs = Number.NEGATIVE_INFINITY

  constructor(heartbeatMs: () => number) {
    this.#heartbeatMs = heartbeatMs
  }

  heard(nodeId: string, nowMs: number): void {
    if (this.#expected.delete(nodeId)) this.#lastArrivalMs = nowMs
    this.#deadlines.set(nodeId, Math.max(nowMs, this.#restsUntil.get(nodeId) ?? nowMs) + this.#heartbeatMs())
  }

  /** The leader has told the node to send nothing for a while, so its silence counts from `untilMs` on. */
  rests(nodeId: string, untilMs: number): void {
    this.#restsUntil.set(nodeId, untilMs)
    this.#deadlines.set(nodeId, untilMs + this.#heartbeatMs())
  }

  /** The node's witness says that its containers run, and will say so again within `withinMs`. */
  witnessed(nodeId: string, nowMs: number, withinMs: number): void {
    this.#expected.delete(nodeId)
    this.#deadlines.set(nodeId, nowMs + Math.min(withinMs, this.#heartbeatMs()))
  }

  /**
   * Call this when the node's connection has closed.
   * @param announcedMs duration of a planned stop; undefined if the node has announced none
   */
  closed(nodeId: string, nowMs: number, announcedMs: number | undefined): void {
    const grace = announcedMs === undefined ? returnMs(this.#heartbeatMs()) : Math.min(announcedMs, PLANNED_STOP_MS)
    this.#deadlines.set(nodeId, nowMs + Math.max(grace, 0))
  }

  /** A new leader gives the node time to connect: as long as after a crash, but at least `graceMs`. */
  expected(nodeId: string, nowMs: number, graceMs = 0): void {
    this.#expected.add(nodeId)
    this.#deadlines.set(nodeId, nowMs + Math.max(returnMs(this.#heartbeatMs()), graceMs))
  }

  /**
   * Call this after a long stall of the leader. A node gets the time only once until it is heard, so that a leader that
   * stalls again and again still finds dead nodes.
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
  }

  /** Call this if the record of an expired node could not be written: `expire` returns the node again. */
  again(nodeId: string, nowMs: number): void {
    if (!this.#deadlines.has(nodeId)) this.#deadlines.set(nodeId, nowMs)
  }

  forget(nodeId: string): void {
    this.#deadlines.delete(nodeId)
    this.#restsUntil.delete(nodeId)
    this.#expected.delete(nodeId)
  }

  /** No node expires earlier; Infinity if there is none. */
  get firstDeadlineMs(): number {
    let firstMs = Infinity
    for (const deadline of this.#deadlines.values()) firstMs = Math.min(firstMs, deadline)
    return firstMs
  }

  /** Nodes whose deadline has passed, sorted. Each is returned once. */
  expire(nowMs: number): readonly string[] {
    const arrivalGraceMs = Math.min(returnMs(this.#heartbeatMs()), this.#deadlines.size * ARRIVAL_GRACE_MS_PER_NODE)
    const areArriving = nowMs < this.#lastArrivalMs + arrivalGraceMs
    const gone: string[] = []
    for (const [nodeId, deadline] of this.#deadlines) {
      if (deadline <= nowMs && !(areArriving && this.#expected.has(nodeId))) gone.push(nodeId)
    }
    for (const nodeId of gone) this.forget(nodeId)
    return gone.sort()
  }
}
