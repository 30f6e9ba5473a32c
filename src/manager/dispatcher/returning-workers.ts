// Queues the workers of a large cluster that have their `welcome` from a new leader and wait for their assignments. A `welcome` alone lets
// a worker resume its heartbeats and status reports, and costs the leader a fraction of what assignments cost. So all workers get their
// `welcome` first.

import { SlicedQueue } from '../../lib/async/slices.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { Session } from './session.ts'

/** Reconnection counts as finished when no worker has connected for this long. */
const QUIET_PERIOD_MS = 300
/** Assignments are delayed by at most this time multiplied by the number of nodes, so that a few slow workers do not delay all others. */
const LONGEST_MS_PER_NODE = 3

export class ReturningWorkers {
  readonly #clock: Clock
  /** for each session, the function that finishes handling its `hello` */
  readonly #unserved = new Map<Session, () => void>()
  readonly #queue: SlicedQueue
  readonly #urgent: SlicedQueue
  #lastMs = Number.NEGATIVE_INFINITY
  #untilMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
    this.#queue = new SlicedQueue(clock)
    this.#urgent = new SlicedQueue(clock)
  }

  /** Whether workers are still reconnecting, so that their `welcome` has priority over all work that can wait. */
  get areArriving(): boolean {
    return this.#leftMs > 0
  }

  get areWaiting(): boolean {
    return this.#unserved.size > 0
  }

  get #leftMs(): number {
    return Math.min(this.#untilMs, this.#lastMs + QUIET_PERIOD_MS) - this.#clock.nowMs()
  }

  /** Call this when this manager becomes the leader, with the number of nodes. */
  expect(nodes: number): void {
    this.#lastMs = this.#clock.nowMs()
    this.#untilMs = this.#lastMs + nodes * LONGEST_MS_PER_NODE
  }

  /** Queues `serve`, which sends the session its assignments. It is called once, in a later turn of the event loop or by `serveNow`. */
  add(session: Session, serve: () => void): void {
    const once = (): void => {
      if (this.#unserved.delete(session)) serve()
    }
    this.#unserved.set(session, once)
    this.#lastMs = this.#clock.nowMs()
    if (this.#timer) return
    if (this.areArriving) this.#release()
    else this.#queue.add(once)
  }

  /** Sends the session its assignments at once, unless it already has them. */
  serveNow(session: Session): void {
    this.#unserved.get(session)?.()
  }

  /** Like `serveNow`, but in the next turn of the event loop. */
  serveSoon(session: Session): void {
    const once = this.#unserved.get(session)
    if (once) this.#urgent.add(once)
  }

  clear(): void {
    this.#unserved.clear()
    this.#timer?.cancel()
    this.#timer = undefined
    this.#untilMs = Number.NEGATIVE_INFINITY
  }

  #release(): void {
    const leftMs = this.#leftMs
    this.#timer = leftMs > 0 ? this.#clock.setTimer(Math.ceil(leftMs), () => this.#release()) : undefined
    if (!this.#timer) for (const once of this.#unserved.values()) this.#queue.add(once)
  }
}
