// Decides how long a fenced task may run while its node cannot reach a leader. The task stops by itself early enough to have ended before a
// copy replaces its volume elsewhere.

import type { Task } from '../../../api/objects.ts'
import { TIMES } from '../../../api/times.ts'
import type { CopySettings } from '../../../api/volumes/labels.ts'
import { stopGraceMs } from '../../tasks/service-settings.ts'

/** A safety factor, because the clocks of the node and the leader may run at different speeds. */
const DRIFT = 1.05

/** `Task.stopAloneAfterMs` for a writer of a volume with these settings; Infinity: the task never stops by itself. */
export function stopAloneAfterMs({ spec }: Task, { isFenced, copies, waitMs }: CopySettings): number {
  if (!isFenced || copies === 0) return Infinity
  return Math.max(TIMES.leastAloneMs, Math.floor((waitMs - TIMES.killMs) / DRIFT - stopGraceMs(spec)))
}

/** How long after the loss of its node the task is certain to have ended; 0 if it is not fenced. */
export function fencedWithinMs(task: Task): number {
  const { stopAloneAfterMs: aloneMs, spec, stopGraceMs: givenMs = 0 } = task
  // The node may or may not have heard of a time that a command has given.
  return aloneMs === undefined ? 0 : (aloneMs + Math.max(givenMs, stopGraceMs(spec))) * DRIFT + TIMES.killMs
}
