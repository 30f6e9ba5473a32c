// Repeats a request while the managers elect a leader, which a change of members can cause.

import { poll } from '../../../lib/async/poll.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'

const PAUSE_MS = 250

/** `work` must be safe to repeat. @throws its last error */
export async function persist<T>(clock: Clock, work: () => Promise<T>): Promise<T> {
  const reader = new RetryingReader(clock)
  const answer = await poll(clock, { everyMs: PAUSE_MS }, () => reader.read(async () => ({ value: await work() })))
  return answer!.value
}
