// Removes from a machine what its tasks have left: files of ended tasks, and everything when the node leaves the cluster.

import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import type { Executor } from '../executor.ts'
import { TaskManager } from './task-manager.ts'

export interface CleanupOptions {
  readonly executor: Executor
  readonly dataPlane?: DataPlane
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

/** Removes the containers, networks and files of all tasks. Resolves when no container is left, or when `signal` aborts. */
export async function removeAllTasks(options: CleanupOptions, signal: AbortSignal): Promise<void> {
  const { executor, clock, random, log } = options
  const scope = new Scope(signal)
  const tasks = new TaskManager({ executor, clock, random, log, resolve: () => undefined, onStatus: () => {} })
  try {
    tasks.confirm()
    scope.spawn('engine', (inner) => executor.watch(tasks, inner))
    await tasks.untilEmpty(scope.signal)
    await emptyDataPlane(options, scope.signal)
    await removeTaskFiles(options, () => false)
  } finally {
    await tasks.close()
    await scope.close()
  }
}

/** Removes the files of the tasks that do not exist any more. Never throws. */
export async function removeTaskFiles(
  { executor, log }: CleanupOptions,
  exists: (taskId: string) => boolean,
): Promise<void> {
  try {
    await executor.sweep(exists)
  } catch (error) {
    log.warn({ err: errorMessage(error) }, 'could not remove files of ended tasks')
  }
}

async function emptyDataPlane({ dataPlane, clock, log }: CleanupOptions, signal: AbortSignal): Promise<void> {
  try {
    const nothing = { self: undefined, revision: clock.wallMs(), complete: true, set: [], removed: [] }
    await Promise.race([dataPlane?.apply(nothing), untilAborted(signal)])
  } catch (error) {
    log.warn({ err: errorMessage(error) }, 'could not remove the networks from the data plane')
  }
}
