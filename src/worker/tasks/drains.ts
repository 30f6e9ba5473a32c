// Drains a task before its stop, so that its clients can finish.

import { drainTimeMs } from '../../api/services/service-labels.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import type { TaskEntry } from './task-entry.ts'
import type { Waiters } from './waiters.ts'

export interface DrainsOptions {
  readonly dataPlane?: Pick<DataPlane, 'drained'> | undefined
  /** connections count as idle after this time without a packet */
  readonly quietMs: number
  /** woken with a task's id when the task changes */
  readonly changes: Waiters
  readonly clock: Clock
}

/**
 * How long a stopping task waits for the message that its end point is withdrawn. Managers send this message within a minute, even if some
 * nodes do not answer.
 */
const WITHDRAWAL_MAX_MS = 90_000
/** While a successor waits, a client that reads nothing would keep the replica from all other clients. */
const PAUSE_MAX_MS = 5_000

export class Drains {
  readonly #options: DrainsOptions
  /** the tasks to whose end point no node sends new connections any more */
  readonly #withdrawn = new WeakSet<TaskEntry>()
  readonly #drained = new WeakSet<TaskEntry>()

  constructor(options: DrainsOptions) {
    this.#options = options
  }

  withdrawn(entry: TaskEntry): void {
    this.#withdrawn.add(entry)
    this.#options.changes.wake(entry.taskId)
  }

  /** Whether clients may still be connected to the task. */
  isDue(entry: TaskEntry): boolean {
    return this.#options.dataPlane !== undefined && hasEndpoint(entry) && !this.#drained.has(entry)
  }

  /**
   * Waits until no node sends new connections to the task, and then until the task's connections are idle. The second wait is limited to
   * the service's drain time.
   */
  async drain(entry: TaskEntry, signal: AbortSignal): Promise<void> {
    const { clock, changes } = this.#options
    const startMs = clock.nowMs()
    // Managers keep a task in the assignments until its end point is withdrawn, so a task that they have removed needs no wait.
    while (entry.assigned && !this.#withdrawn.has(entry) && !signal.aborted) {
      const leftMs = startMs + WITHDRAWAL_MAX_MS - clock.nowMs()
      if (leftMs <= 0) break
      const late = new AbortController()
      const timer = clock.setTimer(leftMs, () => late.abort())
      await changes.next(entry.taskId, AbortSignal.any([signal, late.signal]))
      timer.cancel()
    }
    await this.#untilIdle(entry, signal)
    this.#drained.add(entry)
  }

  /** A successor may come or go during the drain. The data plane is then asked again, for the time that is left. */
  async #untilIdle(entry: TaskEntry, signal: AbortSignal): Promise<void> {
    const { clock, dataPlane, changes, quietMs } = this.#options
    const { taskId } = entry
    let maxMs = drainTimeMs(entry.task?.serviceLabels)
    const endMs = clock.nowMs() + maxMs
    while (dataPlane && maxMs > 0 && !signal.aborted) {
      const isAwaited = entry.task?.hasWaitingSuccessor
      const options = {
        taskId,
        quietMs: Math.min(quietMs, maxMs),
        maxMs,
        ...(isAwaited && { pauseMaxMs: PAUSE_MAX_MS }),
      }
      const over = new AbortController()
      const stop = AbortSignal.any([signal, over.signal])
      const drained = dataPlane.drained(options, stop).finally(() => over.abort())
      while (!stop.aborted && entry.task?.hasWaitingSuccessor === isAwaited) await changes.next(taskId, stop)
      if (stop.aborted) return await drained
      over.abort()
      await drained
      // Requests without an answer may have more time than the drain, so the data plane is asked even if none is left.
      maxMs = Math.max(1, endMs - clock.nowMs())
    }
  }
}

function hasEndpoint({ task }: TaskEntry): boolean {
  return task?.attachments.some(({ addresses }) => addresses.length > 0) === true
}
