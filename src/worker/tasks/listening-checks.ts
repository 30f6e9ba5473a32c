// Counts the failed health checks of a container since it listens on its predecessor's ports. The engine's own count is no use: a slow
// program has used up its retries before it listens, and would be stopped just before its first pass.

import type { FailingStreak } from '../executor.ts'

export interface ListeningChecks {
  /** when the program was first seen to listen, in wall time */
  readonly sinceMs: number
  /** the engine's count of failures before that; undefined until a later check has failed */
  readonly earlierFailures?: number
}

/** The engine shows only its last few checks, so call this with each new streak. In doubt, a check counts as an earlier one. */
export function withStreak(checks: ListeningChecks, streak: FailingStreak | undefined): ListeningChecks {
  if (!streak || checks.earlierFailures !== undefined) return checks
  const later = streak.startsMs.filter((startMs) => startMs >= checks.sinceMs).length
  return later > 0 ? { ...checks, earlierFailures: Math.max(0, streak.failures - later) } : checks
}

export function hasUsedUpRetries({ earlierFailures }: ListeningChecks, streak: FailingStreak | undefined): boolean {
  return streak !== undefined && earlierFailures !== undefined && streak.failures - earlierFailures >= streak.retries
}
