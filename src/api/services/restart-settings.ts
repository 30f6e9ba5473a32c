// A task's restart policy with Docker Swarm's defaults, and the delay that follows from it. Used by the leader, and by workers that have no
// leader.

import { backoffMs } from '../../lib/async/backoff.ts'
import type { Labels, TaskSpec } from '../spec.ts'
import { restartMaxDelayMs } from './service-labels.ts'

export interface RestartSettings {
  readonly condition: 'none' | 'on-failure' | 'any'
  readonly delayMs: number
  /** The most restarts of a slot; 0 means no limit. */
  readonly maxAttempts: number
  /** The period in which restarts count towards `maxAttempts`. With 0, all restarts since the last change of the spec count. */
  readonly windowMs: number
}

const NANOS_PER_MS = 1_000_000
const DEFAULT_DELAY_NS = 5e9
/** When a task has run for this long, earlier failures in its slot no longer count. */
export const RECOVERED_AFTER_MS = 60_000
/** Up to this many failures in a row, the next start waits only for Docker's delay. */
export const FAILURES_BEFORE_BACKOFF = 2
/** The doubling starts from Docker's delay, or from this delay if Docker's is shorter. */
const LEAST_STEP_MS = 1_000
const JITTER = 0.25

export function restartSettings({ RestartPolicy: policy }: TaskSpec): RestartSettings {
  return {
    condition: policy?.Condition || 'any',
    delayMs: (policy?.Delay ?? DEFAULT_DELAY_NS) / NANOS_PER_MS,
    maxAttempts: policy?.MaxAttempts ?? 0,
    windowMs: (policy?.Window ?? 0) / NANOS_PER_MS,
  }
}

/**
 * @param labels the service's labels
 * @param failures the failures in a row, including the last one
 * @param fraction a random number from 0 up to 1, for the jitter
 */
export function delayAfterMs(spec: TaskSpec, labels: Labels | undefined, failures: number, fraction: number): number {
  const { delayMs, maxAttempts } = restartSettings(spec)
  // If the number of attempts is limited, the restart policy itself ends a series of failures, so the delay stays short.
  if (failures <= FAILURES_BEFORE_BACKOFF || maxAttempts > 0) return delayMs
  const stepMs = Math.max(delayMs, LEAST_STEP_MS)
  const fullMs = backoffMs({ first: stepMs, max: restartMaxDelayMs(labels) }, failures - FAILURES_BEFORE_BACKOFF)
  return Math.max(delayMs, Math.round(fullMs * (1 - JITTER * fraction)))
}
