// An update waits for a new task to listen (orchestrator/update-outcome.ts), and a job for its silent node. These waits are only guesses,
// so they do not count against the time limit of a release.

import type { Release } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { silentJobExtraMs } from '../tasks/silent-job.ts'
import { isRunning } from '../tasks/slots.ts'

/** Waits for a listener end at half of the limit. */
export function extraTimeMs(view: StoreView, { stack, baseIndex, timeoutMs }: Release): number {
  if (timeoutMs === 0) return 0
  const tasks = view
    .servicesOfStack(stack)
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter((task) => task.specVersion > baseIndex)
  const untilListeningMs = tasks
    .filter((task) => task.followsListener && isRunning(task))
    .map(({ settledAt, status }) => (settledAt ? Math.max(0, parseTime(settledAt) - parseTime(status.timestamp)) : 0))
    .reduce((sum, one) => sum + one, 0)
  return Math.min(timeoutMs / 2, untilListeningMs) + silentJobExtraMs(tasks)
}
