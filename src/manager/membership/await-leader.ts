// A manager discards its damaged state only once the other managers have a leader, which can send it a new copy.

import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { poll } from '../../lib/async/poll.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'

export interface AwaitLeaderOptions {
  /** the other managers, the most likely leader first; read again before each round */
  readonly managers: () => readonly ManagerAddress[]
  /** Sends the membership request `refresh` to `target`, in the name of the damaged manager. Throws like `ConsensusMemberOptions.ask`. */
  readonly refresh: (target: ManagerAddress, signal: AbortSignal) => Promise<void>
  readonly clock: Clock
}

const RETRY_MS = 1000
/** The time limit for one manager's answer, so that a manager that hangs does not keep the others from being asked. */
const ANSWER_TIMEOUT_MS = 10_000

/** Resolves when a leader has answered, or `signal` aborts. */
export async function awaitLeader(options: AwaitLeaderOptions, signal: AbortSignal): Promise<void> {
  await poll(options.clock, { everyMs: RETRY_MS, signal }, async () => {
    for (const target of options.managers()) {
      const answer = await ask(options, target, signal)
      // If a follower names the leader, ask that leader too: it may be missing from this node's list of managers.
      if (answer === 'leads' || (answer && (await ask(options, answer, signal)) === 'leads')) return true
    }
    return false
  })
}

/** @returns 'leads' if `target` is the leader; the leader's address if `target` has named it; otherwise undefined */
async function ask(
  { refresh, clock }: AwaitLeaderOptions,
  target: ManagerAddress,
  signal: AbortSignal,
): Promise<'leads' | ManagerAddress | undefined> {
  if (signal.aborted) return undefined
  const limit = new AbortController()
  const stop = (): void => limit.abort()
  const timer = clock.setTimer(ANSWER_TIMEOUT_MS, stop)
  signal.addEventListener('abort', stop)
  try {
    await refresh(target, limit.signal)
    return 'leads'
  } catch (error) {
    if (!(error instanceof CodedError)) return undefined
    return error.code === 'MEMBER_REMOVED' ? 'leads' : (error.details.leader as ManagerAddress | undefined)
  } finally {
    timer.cancel()
    signal.removeEventListener('abort', stop)
  }
}
