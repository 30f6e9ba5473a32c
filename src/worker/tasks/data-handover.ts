// A database server that has started without a named volume has its data in an anonymous one, which the engine deletes with the container.
// While the task lasts, its container may start again and needs the data there. So the data moves at the task's end, before managers hear of it.

import { databaseVolumesOf } from '../../api/mounts/database-volumes.ts'
import { isTerminal } from '../../api/spec.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Executor } from '../executor.ts'
import type { Step } from './next-step.ts'
import type { TaskEntry } from './task-entry.ts'

export interface DataHandoverOptions {
  readonly executor: Pick<Executor, 'databases'>
  readonly poke: (entry: TaskEntry) => void
  readonly log: Pick<Log, 'warn'>
}

export class DataHandover {
  readonly #options: DataHandoverOptions
  readonly #states = new WeakMap<TaskEntry, 'moving' | 'over'>()

  constructor(options: DataHandoverOptions) {
    this.#options = options
  }

  /** Whether the step would end the task, and must wait for the move. The entry is poked afterwards. */
  holdsBack(entry: TaskEntry, step: Step): boolean {
    const { task, status, container } = entry
    const state = this.#states.get(entry)
    if (state) return state === 'moving'
    const { executor, poke, log } = this.#options
    // The container of a task that has ended earlier has outdated data.
    const ends =
      !isTerminal(status.state) && (step.kind === 'remove' || (step.kind === 'report' && isTerminal(step.state)))
    if (!ends || !task || typeof container !== 'object' || container.state !== 'exited') return false
    if (container.volumes !== 'anonymous' || databaseVolumesOf(task.spec.ContainerSpec).length === 0) return false
    const moved = executor.databases.keep?.(task, container.containerId)
    if (!moved) return false
    this.#states.set(entry, 'moving')
    void moved
      // The next task on this node tries again.
      .catch((error: unknown) =>
        log.warn({ taskId: task.id, err: errorMessage(error) }, 'could not move the data of a database to its volume'),
      )
      .then(() => {
        this.#states.set(entry, 'over')
        poke(entry)
      })
    return true
  }
}
