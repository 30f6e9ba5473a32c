// What it means if a task's program exits with 0. Only the restart policy tells, and a server that is told to stop exits with 0 too.

import type { TaskSpec } from '../spec.ts'

const DEFAULT_DELAY_NS = 5e9

/**
 * - `final`: no task follows, so the work may be done.
 * - `periodic`: the next task follows after a long delay, so the program is meant to run from time to time.
 * - `limited`: a few more tasks follow at once.
 * - `unexpected`: the program is meant to run until it is stopped.
 */
export type ExitMeaning = 'final' | 'periodic' | 'limited' | 'unexpected'

/** @param watchMs how long the caller watches a task; a restart delay longer than both this and the default means `periodic` */
export function exitMeaning({ RestartPolicy }: TaskSpec = {}, isJob = false, watchMs = Infinity): ExitMeaning {
  const { Condition, Delay = DEFAULT_DELAY_NS, MaxAttempts = 0 } = RestartPolicy ?? {}
  if (isJob || (Condition || 'any') !== 'any') return 'final'
  if (Delay > Math.max(watchMs * 1e6, DEFAULT_DELAY_NS)) return 'periodic'
  return MaxAttempts > 0 ? 'limited' : 'unexpected'
}

export function endsWithExit(spec: TaskSpec | undefined, isJob = false): boolean {
  return exitMeaning(spec, isJob) === 'final'
}

export function exitsOnPurpose(meaning: ExitMeaning): boolean {
  return meaning === 'final' || meaning === 'periodic'
}
