// Watches the contact with a leader for the tasks that must stop without it. No event tells that the contact is lost, so timers look.

import { isTerminal } from '../../api/spec.ts'
import { TIMES } from '../../api/times.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { Contact, LeaderContact } from '../session/leader-contact.ts'
import type { TaskEntry } from './task-entry.ts'

export interface ContactWatchOptions {
  readonly entries: ReadonlyMap<string, TaskEntry>
  readonly contact?: Pick<LeaderContact, 'within'>
  readonly clock: Clock
  /** aborts when the worker stops */
  readonly signal: AbortSignal
  /** decides the task's next step again */
  readonly poke: (entry: TaskEntry) => void
}

export class ContactWatch {
  readonly #options: ContactWatchOptions
  readonly #timers = new Map<TaskEntry, Timer>()

  constructor(options: ContactWatchOptions) {
    this.#options = options
  }

  /** undefined if the task may run without a leader */
  of({ task }: TaskEntry): Contact | undefined {
    return task?.stopAloneAfterMs === undefined ? undefined : this.#options.contact?.within(task.stopAloneAfterMs)
  }

  /** Call this when the task has changed. Looks now and then again, until the task has ended. */
  follow(entry: TaskEntry): void {
    const { entries, clock, signal, poke } = this.#options
    this.#timers.get(entry)?.cancel()
    this.#timers.delete(entry)
    const contact = this.of(entry)
    const isOver = isTerminal(entry.status.state) || entries.get(entry.taskId) !== entry
    if (!contact || isOver || signal.aborted) return
    const { performing } = entry
    if (contact.kind === 'lost' && performing?.kind === 'drain') performing.abort.abort()
    const delayMs = Math.min(Math.ceil(contact.leftMs) || TIMES.contactPollMs, TIMES.contactPollMs)
    const timer = realClock(clock).setTimer(delayMs, () => {
      this.follow(entry)
      if (entries.get(entry.taskId) === entry) poke(entry)
    })
    this.#timers.set(entry, timer)
  }

  close(): void {
    for (const timer of this.#timers.values()) timer.cancel()
  }
}
