// After a boot, a manager's store still calls the tasks of its own node running, until their ends are committed. A request that has waited
// for the election would be answered just before that.

import { poll } from '../../../lib/async/poll.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import type { StateAccess, WorkerAccess } from '../cluster-access.ts'

type Access = Pick<StateAccess, 'state'> & WorkerAccess

const PACE = { everyMs: 50, withinMs: 3_000 } as const

/** The result waits until the store knows which of this node's tasks have ended. Its calls share one wait, so later reads lose no time. */
export function ownReportWait(cluster: Access, clock: Clock): () => Promise<unknown> {
  let wait: Promise<unknown> | undefined
  return async () => {
    // A node that still waits for its engine knows of no end yet, so the wait is kept for a later read.
    if (!wait && !cluster.nodeStatus().WaitsFor) wait = poll(clock, PACE, () => isReported(cluster))
    return wait
  }
}

function isReported(cluster: Access): boolean {
  const state = cluster.state()
  if (state.kind !== 'manager') return true
  return cluster.nodeStatus().Tasks.every(({ ID, State }) => {
    const stored = state.view.get('task', ID)?.status
    return State === 'running' || stored?.state !== 'running' || stored.restartPhase !== undefined
  })
}
