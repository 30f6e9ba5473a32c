// Tells the managers what holds a task back on this node. Each report costs an entry in the Raft log, so a wait is reported only if it
// lasts, and if the task's status does not imply it.

import { isDeepStrictEqual } from 'node:util'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import { impliedWait } from '../../api/tasks/implied-wait.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { StatusReporter } from './status-reporter.ts'
import type { TaskEntry } from './task-entry.ts'

export interface WaitReporterOptions {
  readonly reporter: Pick<StatusReporter, 'reportWait'>
  readonly clock: Clock
}

/** Every start has its steps, and a busy engine makes them slow. Only a few starts are held back by something else. */
const REPORT_AFTER_MS = { step: 5_000, obstacle: 2_000 }
const OBSTACLES: ReadonlySet<WorkerWait['For']> = new Set(['writer', 'owner', 'hook', 'secrets', 'disk'])

export class WaitReporter {
  readonly #options: WaitReporterOptions
  readonly #unreported = new Map<TaskEntry, { wait: WorkerWait; readonly timer: Timer }>()

  constructor(options: WaitReporterOptions) {
    this.#options = options
  }

  /** Call this whenever the wait may have changed. @param actual undefined if nothing on this node holds the task back */
  follow(entry: TaskEntry, actual: WorkerWait | undefined): void {
    const { reporter, clock } = this.#options
    const { task, status } = entry
    const wait = task && actual && actual.For !== impliedWait({ ...task, status }) ? actual : undefined
    const known = this.#unreported.get(entry)
    if (known && wait?.For === known.wait.For) {
      known.wait = wait
      return
    }
    known?.timer.cancel()
    this.#unreported.delete(entry)
    if (isDeepStrictEqual(wait, status.wait)) return
    const isSameKind = wait?.For === status.wait?.For
    if (status.wait) reporter.reportWait(entry, isSameKind ? wait : undefined)
    if (!wait || isSameKind) return
    const timer = clock.setTimer(REPORT_AFTER_MS[OBSTACLES.has(wait.For) ? 'obstacle' : 'step'], () => {
      reporter.reportWait(entry, this.#unreported.get(entry)?.wait)
      this.#unreported.delete(entry)
    })
    this.#unreported.set(entry, { wait, timer })
  }

  close(): void {
    for (const { timer } of this.#unreported.values()) timer.cancel()
    this.#unreported.clear()
  }
}
