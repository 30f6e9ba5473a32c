// An update waits for a new task to listen (orchestrator/update-outcome.ts). That wait is only a guess, so it does not count against the
// time limit of a release.

import type { Release } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { isRunning } from '../tasks/slots.ts'

/** The time that the release's tasks have taken from running to listening. Such waits end at half of the limit. */
export function extraTimeMs(view: StoreView, { stack, baseIndex, timeoutMs }: Release): number {
  if (timeoutMs === 0) return 0
  const waitsMs = view
    .servicesOfStack(stack)
    .flatMap(({ id }) => view.tasksOfService(id))
    .filter((task) => task.followsListener && task.specVersion > baseIndex && isRunning(task))
    .map(({ settledAt, status }) => (settledAt ? Math.max(0, parseTime(settledAt) - parseTime(status.timestamp)) : 0))
  return Math.min(
    timeoutMs / 2,
    waitsMs.reduce((sum, one) => sum + one, 0),
  )
}
