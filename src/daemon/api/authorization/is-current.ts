// Checks that a manager's store is current. Rights come from that store, and a partitioned manager does not learn of a revocation.

import { unlessAborted } from '../../../lib/async/scope.ts'
import { CodedError } from '../../../lib/errors.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import type { StateAccess } from '../cluster-access.ts'

/** How long a restricted caller's request waits for this manager's store to be up to date. This is longer than an election takes. */
export const CURRENT_MS = 5_000

const RETRY_MS = 50

/** Waits until this manager's store shows every acknowledged write. Returns false if that takes longer than `withinMs`. */
export async function isCurrent(
  cluster: Pick<StateAccess, 'readIndex'>,
  clock: Clock,
  withinMs: number,
  signal?: AbortSignal,
): Promise<boolean> {
  const late = new AbortController()
  const timer = clock.setTimer(withinMs, () => late.abort())
  const isOver = (): boolean => late.signal.aborted || signal?.aborted === true
  let isRead = false
  while (!isRead && !isOver()) {
    const read = cluster.readIndex().then(
      () => true,
      () => false,
    )
    isRead = (await unlessAborted(read, late.signal)) === true
    if (!isRead) await sleep(clock, RETRY_MS, late.signal, signal)
  }
  timer.cancel()
  return isRead
}

export function cutOff(): CodedError {
  const message =
    'this manager reaches no leader, so it cannot confirm your rights: try another manager, or again later'
  return new CodedError('NO_LEADER', message, { retryable: true })
}
