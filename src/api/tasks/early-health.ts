// A node's early health check (worker/docker/early-checks.ts) can bring a task traffic, but proves nothing. The task stays `starting`
// until the engine's check passes, and time limits grow by that wait.

import type { Task } from '../objects.ts'

/** After this time, a check of the node stands in for an engine whose interval is longer. */
export const CHECK_WAIT_MAX_MS = 60_000
const DEFAULT_INTERVAL_MS = 30_000

export function checkIntervalMs(check: { readonly Interval?: number | undefined } | null | undefined): number {
  return (check?.Interval ?? 0) / 1e6 || DEFAULT_INTERVAL_MS
}

/** The longest that one of the tasks may wait for its health check after its program is ready. */
export function checkWaitMs(tasks: readonly Task[]): number {
  return tasks.reduce((most, { status }) => Math.max(most, status.checkWaitMs ?? 0), 0)
}

/** Whether clients reach the task although it is still `starting`, or did until it was told to stop. */
export function hasEarlyTraffic({ mayServeEarly, status }: Pick<Task, 'mayServeEarly' | 'status'>): boolean {
  return mayServeEarly === true && status.state === 'starting' && status.isUnconfirmed === true
}
