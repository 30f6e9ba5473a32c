// The wait of `swarm leave` and `node rm` for volumes that are on their way. It runs on the node that has the client's connection, so it
// outlasts a change of the leader and the time limit of forwarded requests, and it ends with the client.

import { type HoldJson, lastingHolds } from '../../../../api/retirement.ts'
import { unlessAborted } from '../../../../lib/async/scope.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { type Clock, sleep } from '../../../../lib/time/clock.ts'

const POLL_MS = 250
/** An election takes seconds. */
const TIMEOUT_MS = 20_000

/**
 * Waits while all holds pass by themselves.
 * @param first the holds now
 * @param look reads them again; its retryable errors are borne for a while
 * @returns the holds that last; empty if the node can go
 * @throws {CodedError} CONNECTION_ABORTED if the client has gone, because nobody expects the node to go later; the errors of `look`
 */
export async function awaitRetirement(
  first: readonly HoldJson[],
  look: () => Promise<readonly HoldJson[]>,
  clock: Clock,
  signal: AbortSignal,
): Promise<readonly HoldJson[]> {
  let holds = first
  let silentSinceMs: number | undefined
  while (!signal.aborted) {
    const lasting = lastingHolds(holds, first)
    if (holds.length === 0 || lasting.length > 0) return lasting
    await sleep(clock, POLL_MS, signal)
    try {
      holds = (await unlessAborted(look(), signal)) ?? holds
      silentSinceMs = undefined
    } catch (error) {
      silentSinceMs ??= clock.nowMs()
      if (!(error instanceof CodedError && error.retryable) || clock.nowMs() - silentSinceMs > TIMEOUT_MS) throw error
    }
  }
  throw new CodedError('CONNECTION_ABORTED', 'the client has gone')
}
