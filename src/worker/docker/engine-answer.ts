// Time limit for requests that open a log. Reading has no limit: a search or a slow reader can delay the output for a long time.

import { untilAborted } from '../../lib/async/scope.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { stepAborted } from '../executor.ts'

const ANSWER_MS = 10_000

/** @throws {CodedError} ENGINE_UNAVAILABLE, STEP_ABORTED, and the errors of `ask` */
export function engineAnswer<T>(
  clock: Clock,
  signal: AbortSignal,
  ask: (limited: AbortSignal) => Promise<T>,
): Promise<T> {
  return withinTime(clock, ANSWER_MS, signal, async (limited) => {
    try {
      return await Promise.race([ask(limited), untilAborted(limited).then(() => Promise.reject(stepAborted()))])
    } catch (error) {
      if (signal.aborted || !limited.aborted) throw error
      throw new CodedError('ENGINE_UNAVAILABLE', 'the Docker Engine does not answer', { retryable: true })
    }
  })
}
