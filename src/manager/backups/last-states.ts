// Decides from which stored state `backup recover` starts.

import type { Snapshot, StateSubject } from '../../api/backups/snapshot-tags.ts'
import { groupBy } from '../../lib/collections/group-by.ts'

export type StateSnapshot = Snapshot<StateSubject>

/**
 * The last state of each cluster that has written to the repository, the newest first. A cluster is left out if its recovered successor
 * began after its last state. So several are left only if the repository has several clusters, or if an original went on after a recovery.
 */
export function lastStates(states: readonly StateSnapshot[]): readonly StateSnapshot[] {
  const writers = [...groupBy(states, ({ clusterId, writer }) => `${clusterId} ${writer}`).values()].map((own) => {
    const sorted = own.toSorted((a, b) => a.number - b.number || a.timeMs - b.timeMs)
    return { first: sorted[0]!, last: sorted.at(-1)! }
  })
  const hasSuccessor = (state: StateSnapshot): boolean =>
    writers.some(
      ({ first }) => first.clusterId === state.clusterId && first.number > state.number && first.timeMs > state.timeMs,
    )
  return writers.flatMap(({ last }) => (hasSuccessor(last) ? [] : last)).sort((a, b) => b.timeMs - a.timeMs)
}
