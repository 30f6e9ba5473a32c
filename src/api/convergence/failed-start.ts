// Decides when an optional dependency has failed. Compose waits for one until a container has exited or is unhealthy, which is much earlier
// than the cluster gives a service up.

import { hasExited, isWanted, oldestFirst, type SlotTask, serves } from './slot-task.ts'

/**
 * Whether the service has failed to start, even if it is still being retried.
 * @param tasks those with the service's current spec, since its last start
 */
export function hasFailedToStart(tasks: readonly SlotTask[]): boolean {
  const open = tasks.filter((task) => isWanted(task) && !hasExited(task))
  if (open.length > 0)
    return open.some((task) => !serves(task) && (task.failures || task.status.health === 'unhealthy'))
  const state = tasks.toSorted(oldestFirst).at(-1)?.status.state
  return state === 'failed' || state === 'rejected'
}
