// Sends task statuses to the managers over the current session. Collects the statuses for a moment, sends one batch at a time, and repeats
// a batch that was not acknowledged.

import type { TaskStatus } from '../../api/objects.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { type StatusMessage, StatusOutbox } from './status-outbox.ts'

const ACK_TIMEOUT_MS = 5_000
/** How long statuses are collected before a batch is sent. They wait longer while a batch is unacknowledged. */
const GATHER_MS = 2

export class StatusSender {
  readonly #clock: Clock
  readonly #outbox = new StatusOutbox()
  #send: ((message: StatusMessage) => void) | undefined
  #gathering: { readonly timer: Timer; readonly atMs: number } | undefined
  #waiting: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  sessionBegan(send: (message: StatusMessage) => void): void {
    this.#send = send
    this.flushAll()
  }

  sessionEnded(): void {
    this.#send = undefined
    this.#outbox.requeue()
  }

  add(taskId: string, status: TaskStatus): void {
    const nowMs = this.#clock.nowMs()
    this.#flushAt(Math.max(this.#outbox.add(taskId, status, nowMs), nowMs + GATHER_MS))
  }

  /** Drops the task's queued status. Call this when the managers have removed the task. */
  drop(taskId: string): void {
    this.#outbox.drop(taskId)
  }

  /** @returns the statuses that the managers have stored */
  acknowledged(sequence: number): StatusMessage['updates'] {
    const batch = this.#outbox.acknowledge(sequence)
    if (!batch) return []
    this.#waiting?.cancel()
    this.#flush(this.#clock.nowMs())
    return batch.updates
  }

  /**
   * Sends all statuses now, including transitional ones. Does nothing without a session, or while a batch is
   * unacknowledged.
   */
  flushAll(): void {
    this.#flush(Number.POSITIVE_INFINITY)
  }

  #flushAt(atMs: number): void {
    if (this.#gathering && this.#gathering.atMs <= atMs) return
    this.#gathering?.timer.cancel()
    const timer = this.#clock.setTimer(Math.max(atMs - this.#clock.nowMs(), GATHER_MS), () => {
      this.#gathering = undefined
      this.#flush(this.#clock.nowMs())
    })
    this.#gathering = { timer, atMs }
  }

  #flush(upToMs: number): void {
    const batch = this.#send && this.#outbox.take(upToMs)
    const nextMs = this.#send && this.#outbox.nextDueMs
    // Statuses that were due need no timer: the acknowledgement of the current batch triggers the next one. A second reading of the clock
    // could miss one that has become due since.
    if (nextMs !== undefined && nextMs > upToMs) this.#flushAt(nextMs)
    if (!batch) return
    this.#send?.(batch)
    this.#waiting?.cancel()
    this.#waiting = this.#clock.setTimer(ACK_TIMEOUT_MS, () => {
      this.#outbox.requeue()
      this.flushAll()
    })
  }

  close(): void {
    this.#gathering?.timer.cancel()
    this.#waiting?.cancel()
  }
}
