// A restored or forced cluster continues from a state that may be older than the nodes' disks. So all unfinished operations on volumes are
// cancelled, and tasks wait until the nodes have reported their data (volumes/history.ts).

import { compareTaskStates } from '../../api/spec.ts'
import { schedulesAfterRestore } from '../cron/after-restore.ts'
import { packChanges } from '../loop/pack-changes.ts'
import type { Change, StoreView, Transaction } from '../store/types.ts'
import { isLive, mayRun } from '../tasks/slots.ts'
import { updated } from '../volumes/binding.ts'
import { hasLastingSlot, trackedMounts } from '../volumes/volume-users.ts'

/** @param id different for each restore */
export function newHistory(view: StoreView, id: string): readonly Transaction[] {
  const cluster = view.cluster()
  if (!cluster) return []
  // A node that has never connected has no volumes of this cluster.
  const nodeIds = view.list('node').flatMap((node) => (node.description.Hostname === undefined ? [] : [node.id]))
  const unstarted = view
    .list('task')
    .filter((task) => isLive(task) && mayRun(task) && compareTaskStates(task.status.state, 'running') < 0)
    .filter((task) => hasLastingSlot(view, task) && trackedMounts(view, task).length > 0)
  const changes: readonly Change[] = [
    {
      kind: 'update',
      object: { ...cluster, history: { id, nodeIds } },
      expectedVersion: cluster.meta.version,
    },
    ...view.list('volume').flatMap((volume) => (volume.move ? [updated(volume, { move: undefined })] : [])),
    ...schedulesAfterRestore(view),
    ...unstarted.map(
      (task): Change => ({
        kind: 'update',
        object: { ...task, desiredState: 'shutdown' },
        expectedVersion: task.meta.version,
      }),
    ),
  ]
  return packChanges(changes.map((change) => [change]))
}
