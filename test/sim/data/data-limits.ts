// The claims and tasks for which the manual withdraws a promise about data. A run marks each limit that has exempted something.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task } from '../../../src/api/objects.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { apartText } from '../../../src/manager/volumes/moves/gathering.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'

/** How the entry of each limit in docs/reference/known-limits.md begins. */
export const LIMIT_ROWS = {
  lateSharer: 'After a restore, a replica may not return to a volume that it has shared',
  givenBack: 'A restore returns a replica to a volume that you gave up',
  outOfSight: 'After a restore, a task may not wait for a silent node',
  displaced: 'If replicas share a volume name, a renaming',
  tiedReader: 'A running replica with a volume of its own',
} as const

/** Returns `applies`, and counts the exemption among the run's rare branches. */
export function exempts(cluster: SimulatedCluster, limit: keyof typeof LIMIT_ROWS, applies: boolean): boolean {
  if (applies) cluster.mark(`known limit: ${LIMIT_ROWS[limit]}`)
  return applies
}

export function isTiedReader(cluster: SimulatedCluster, view: StoreView, task: Task): boolean {
  const hasOwnVolume = dataMounts(task).some(({ writes }) => writes)
  return exempts(cluster, 'tiedReader', hasOwnVolume && apartText(view, task) !== undefined)
}
