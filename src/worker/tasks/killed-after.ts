// Tells the engine's kill at the end of the grace period from other ends. The engine records no reason, and `docker kill` or a lack of
// memory give the same exit code, but they end a stop early.

import type { Task } from '../../api/objects.ts'
import { DEFAULT_STOP_GRACE_NS } from '../../api/validation/defaults.ts'
import type { ObservedContainer } from '../executor.ts'

const KILLED = 137

export interface EndedStop {
  readonly before: ObservedContainer
  readonly after: ObservedContainer
  readonly tookMs: number
}

/** The grace period, if the container has outlasted it. A period of 0 asks for the kill, so it does not count. */
export function killedAfterMs({ spec, stopGraceMs }: Task, { before, after, tookMs }: EndedStop): number | undefined {
  const graceMs = stopGraceMs ?? Math.ceil((spec.ContainerSpec?.StopGracePeriod ?? DEFAULT_STOP_GRACE_NS) / 1e6)
  // The kernel may have killed a child process long before the stop.
  const isForMemory = after.outOfMemory && !before.outOfMemory
  return graceMs > 0 && tookMs >= graceMs && after.exitCode === KILLED && !isForMemory ? graceMs : undefined
}
