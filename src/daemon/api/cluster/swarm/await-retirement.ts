// Makes `swarm leave` and `node rm` wait for volumes that are being moved. The wait runs on the node that has the client's connection, so
// it survives a change of the leader and the time limit of forwarded requests, and it ends when the client disconnects.

import { type BlockerJson, lastingBlockers } from '../../../../api/volumes/retirement.ts'
import { unlessAborted } from '../../../../lib/async/scope.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { type Clock, sleep } from '../../../../lib/time/clock.ts'

const POLL_MS = 250
/** How long retryable errors are tolerated. If the quorum needs a manager that restarts, a busy machine has no leader for about 20 s. */
const TIMEOUT_MS = 60_000

/**
 * Waits as long as all blockers (volumes and tasks that still need the node) will end by themselves.
 * @param first the current blockers
 * @param look reads the blockers again; its retryable errors are tolerated for TIMEOUT_MS
 * @returns the blockers that will not end; empty if the node can leave
 * @throws {CodedError} CONNECTION_ABORTED if the client has disconnected, so that the node does not leave later; the errors of `look`
 */
export async function awaitRetirement(
  first: readonly BlockerJson[],
  look: () => Promise<readonly BlockerJson[]>,
  clock: Clock,
  signal: AbortSignal,
): Promise<readonly BlockerJson[]> {
  let blockers = first
  let silentSinceMs: number | undefined
  while (!signal.aborted) {
    const lasting = lastingBlockers(blockers, first)
    if (blockers.length === 0 || lasting.length > 0) return lasting
    await sleep(clock, POLL_MS, signal)
    try {
      blockers = (await unlessAborted(look(), signal)) ?? blockers
      silentSinceMs = undefined
    } catch (error) {
      silentSinceMs ??= clock.nowMs()
      if (!(error instanceof CodedError && error.retryable) || clock.nowMs() - silentSinceMs > TIMEOUT_MS) throw error
    }
  }
  throw new CodedError('CONNECTION_ABORTED', 'the client has gone')
}
