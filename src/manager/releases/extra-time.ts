// An update waits for a new task to listen (orchestrator/update-outcome.ts), and a job for its silent node. These waits are only guesses,
// so they do not count against the time limit of a release. Nor does a ready task's wait for the engine's health check, or the
// trial of a service that has crashed meanwhile (recheck.ts), unless the crashes go on. Nor does a wait for a backup.

import { RECOVERY_MS } from '../../api/convergence/failure-series.ts'
import { placedStartMs } from '../../api/convergence/slot-task.ts'
import type { Release, Task } from '../../api/objects.ts'
import { checkWaitMs } from '../../api/tasks/early-health.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { silentJobExtraMs } from '../tasks/silent-job.ts'
import { isRunning, newest, slotKey } from '../tasks/slots.ts'
import { backupWaitMs } from './backup-wait.ts'

/** Waits for a listener end at half of the limit. */
export function extraTimeMs(view: StoreView, { stack, baseIndex, timeoutMs, meta, steps }: Release): number {
  const all = view.servicesOfStack(stack).flatMap(({ id }) => view.tasksOfService(id))
  const tasks = all.filter((task) => task.specVersion > baseIndex)
  const untilListeningMs = tasks
    .filter((task) => task.followsListener && isRunning(task))
    .map(({ settledAt, status }) => (settledAt ? Math.max(0, parseTime(settledAt) - parseTime(status.timestamp)) : 0))
    .reduce((sum, one) => sum + one, 0)
  const isOnTrial = steps.some(({ recheckedAt }) => recheckedAt) && !steps.some(({ keepsCrashing }) => keepsCrashing)
  return (
    (isOnTrial ? RECOVERY_MS : 0) +
    Math.min(timeoutMs / 2, untilListeningMs) +
    silentJobExtraMs(tasks) +
    backupWaitMs(steps) +
    checkWaitsMs(all, parseTime(meta.createdAt))
  )
}

/** Waits that overlap count once. So does each slot, or a crash loop would put the limit off for ever. */
function checkWaitsMs(tasks: readonly Task[], sinceMs: number): number {
  const waits = tasks.filter(({ status }) => status.checkWaitMs)
  const lastOfSlots = [...groupBy(waits, (task) => `${task.serviceId}/${slotKey(task)}`).values()].flatMap(
    (ofSlot) => newest(ofSlot) ?? [],
  )
  let [sumMs, countedUntilMs] = [0, sinceMs]
  for (const task of lastOfSlots.sort((a, b) => placedStartMs(a) - placedStartMs(b))) {
    const fromMs = Math.max(countedUntilMs, placedStartMs(task))
    countedUntilMs = Math.max(fromMs, placedStartMs(task) + checkWaitMs([task]))
    sumMs += countedUntilMs - fromMs
  }
  return sumMs
}
