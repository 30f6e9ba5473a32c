// Stops a followed log when its manager loses leadership. The workers then connect to another manager, so the log would stay silent.

import { Scope } from '../../../../lib/async/scope.ts'
import type { Clock } from '../../../../lib/time/clock.ts'
import type { StateAccess } from '../../cluster-access.ts'
import type { Call } from '../../http/call.ts'

/** Where a log is written to, until `signal` aborts. */
export type LogOutput = Pick<Call, 'response' | 'signal'>

export const LEAD_LOST = 'the manager that sent this log is no longer the leader: run the command again'
const LOOK_MS = 250

/**
 * Runs `send` for as long as this manager is the leader.
 * @returns false if `send` was stopped because this manager lost leadership
 */
export async function whileLeading(
  { cluster, clock }: { readonly cluster: Pick<StateAccess, 'state'>; readonly clock: Clock },
  call: LogOutput,
  send: (output: LogOutput) => Promise<void>,
): Promise<boolean> {
  const scope = new Scope(call.signal)
  let leads = true
  const look = (): void => {
    const state = cluster.state()
    leads = state.kind === 'manager' && state.isLeader
    if (leads) timer = clock.setTimer(LOOK_MS, look)
    else void scope.close()
  }
  let timer = clock.setTimer(LOOK_MS, look)
  try {
    await send({ response: call.response, signal: scope.signal })
    return leads
  } finally {
    timer.cancel()
    await scope.close()
  }
}
