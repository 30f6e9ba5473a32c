// Queues task statuses until the managers have acknowledged them. It keeps only the newest status of each task. While a batch is
// unacknowledged, new statuses wait for the next batch. So batches grow under load, and an idle worker sends at once. A transitional state
// is sent only if it lasts, because every reported status costs an entry in each manager's Raft log.

import type { WorkerMessage } from '../../api/messages/dispatcher.ts'
import type { TaskStatus } from '../../api/objects.ts'
import type { TaskState } from '../../api/spec.ts'

export type StatusMessage = Extract<WorkerMessage, { kind: 'status' }>

/** managers accept at most this many statuses in a message */
const STATUS_BATCH_MAX = 500

/** Transitional states, which may be skipped because managers do not wait for them. READY is not in this list: managers do wait for it. */
const TRANSITIONAL: ReadonlySet<TaskState> = new Set(['accepted', 'preparing', 'starting'])
/**
 * A transitional state is reported only if it lasts this long. An idle engine creates and starts a container faster, so usually none is
 * reported.
 */
const TRANSITIONAL_MS = 500

interface Pending {
  readonly status: TaskStatus
  readonly dueMs: number
}

export class StatusOutbox {
  readonly #pending = new Map<string, Pending>()
  #underway: StatusMessage | undefined
  #sequence = 0

  /** Queues a task's status. @returns when it is due to be sent, unless a newer status replaces it */
  add(taskId: string, status: TaskStatus, nowMs: number): number {
    const isTransitional = TRANSITIONAL.has(status.state) && status.error === ''
    const dueMs = isTransitional ? nowMs + TRANSITIONAL_MS : nowMs
    this.#pending.delete(taskId)
    this.#pending.set(taskId, { status, dueMs })
    return dueMs
  }

  /** When the next status is due; undefined if the queue is empty. */
  get nextDueMs(): number | undefined {
    let next: number | undefined
    for (const { dueMs } of this.#pending.values()) if (next === undefined || dueMs < next) next = dueMs
    return next
  }

  /** Drops the task's queued status. Call this when the managers have removed the task. */
  drop(taskId: string): void {
    this.#pending.delete(taskId)
  }

  /** The next batch of due statuses; undefined if there is none, or while another batch is unacknowledged. */
  take(nowMs: number): StatusMessage | undefined {
    if (this.#underway) return undefined
    const updates: { taskId: string; status: TaskStatus }[] = []
    for (const [taskId, { status, dueMs }] of this.#pending) {
      if (updates.length === STATUS_BATCH_MAX) break
      if (dueMs <= nowMs) updates.push({ taskId, status })
    }
    if (updates.length === 0) return undefined
    for (const { taskId } of updates) this.#pending.delete(taskId)
    this.#underway = { kind: 'status', sequence: ++this.#sequence, updates }
    return this.#underway
  }

  /** Call this when managers have acknowledged a batch. Returns that batch; undefined if it is not the one that waits. */
  acknowledge(sequence: number): StatusMessage | undefined {
    const batch = this.#underway
    if (batch?.sequence !== sequence) return undefined
    this.#underway = undefined
    return batch
  }

  /**
   * Queues the statuses of the unacknowledged batch again, except those for which a newer status is queued. The batch may be lost, because
   * its session has ended or no manager has answered.
   */
  requeue(): void {
    const lost = this.#underway
    this.#underway = undefined
    for (const { taskId, status } of lost?.updates ?? [])
      if (!this.#pending.has(taskId)) this.#pending.set(taskId, { status, dueMs: 0 })
  }
}
