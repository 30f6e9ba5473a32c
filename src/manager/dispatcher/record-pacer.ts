// Rate-limits messages that carry only data plane records. A message costs both sides far more than one record, and a mass deployment
// constantly changes records of every node. So each session waits for its turn and collects records meanwhile. A message that is sent for
// another reason includes the collected records. Messages are built in time slices, because thousands would block Raft for seconds.

import { SlicedQueue } from '../../lib/async/slices.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'

const TURNS_PER_SECOND = 500
/**
 * A turn is the right to send one message. Unused turns accumulate up to this limit, so that each node can get two messages without delay.
 */
const SAVED_TURNS = { base: 100, perSession: 2 }
const POLL_MS = 20

/** Sends the data plane records that a session has collected. */
type Flush = () => void

export class RecordPacer {
  readonly #clock: Clock
  readonly #sessions: { readonly size: number }
  readonly #early = new Map<Flush, { readonly atMs: number; readonly timer: Timer }>()
  /** The flushes that only wait for their turn, in the order of their arrival. */
  readonly #due = new Set<Flush>()
  readonly #sending: SlicedQueue
  #turns = 0
  #countedMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined

  constructor(clock: Clock, sessions: { readonly size: number }) {
    this.#clock = clock
    this.#sessions = sessions
    this.#sending = new SlicedQueue(clock)
  }

  /** Calls `flush` once, regardless of the rate limit, in a later iteration of the event loop. */
  hurry(flush: Flush): void {
    this.#sending.add(flush)
  }

  /** Calls `flush` once, when the rate limit allows it. That is not before `atMs`, and always in a later iteration of the event loop. */
  ask(flush: Flush, atMs: number): void {
    if (this.#due.has(flush) || (this.#early.get(flush)?.atMs ?? Number.POSITIVE_INFINITY) <= atMs) return
    const waitMs = atMs - this.#clock.nowMs()
    this.#early.get(flush)?.timer.cancel()
    if (waitMs <= 0) this.#enqueue(flush)
    else this.#early.set(flush, { atMs, timer: this.#clock.setTimer(waitMs, () => this.#enqueue(flush)) })
  }

  cancel(flush: Flush): void {
    this.#early.get(flush)?.timer.cancel()
    this.#early.delete(flush)
    this.#due.delete(flush)
    this.#sending.delete(flush)
  }

  #enqueue(flush: Flush): void {
    this.#early.delete(flush)
    this.#due.add(flush)
    this.#timer ??= this.#clock.setTimer(0, () => this.#serve())
  }

  #serve(): void {
    const nowMs = this.#clock.nowMs()
    const most = SAVED_TURNS.base + SAVED_TURNS.perSession * this.#sessions.size
    this.#turns = Math.min(most, this.#turns + ((nowMs - this.#countedMs) * TURNS_PER_SECOND) / 1000)
    this.#countedMs = nowMs
    for (const flush of this.#due) {
      if (this.#turns < 1) break
      this.#turns--
      this.#due.delete(flush)
      this.#sending.add(flush)
    }
    this.#timer = this.#due.size > 0 ? this.#clock.setTimer(POLL_MS, () => this.#serve()) : undefined
  }
}
