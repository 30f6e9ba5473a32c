// A node's early health check (worker/docker/early-checks.ts) brings a task its traffic sooner. It does not prove the task's version, or
// one that crashes in its first half minute would replace all replicas.

import type { Task } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import { isRunning } from './slots.ts'

/** Twice the engine's default interval. A longer one must not hold an update. */
const CONFIRM_MAX_MS = 60_000

/** Until when the leader waits for the engine to confirm the task's health; 0 if it does not. */
export function unconfirmedUntilMs(task: Task, nowMs: number): number {
  if (!task.status.isUnconfirmed || task.settledAt || !isRunning(task)) return 0
  return endOfWait(parseTime(task.meta.updatedAt), CONFIRM_MAX_MS, nowMs)
}
