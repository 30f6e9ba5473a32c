// Finds the stopping tasks that a move waits for, because it copies the last changes only when no task has the volumes.

import type { Task, Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { isLive } from '../../tasks/slots.ts'
import { killAtMs } from '../../tasks/stop-time.ts'
import { groupOf } from '../records/volume-users.ts'
import { tasksOnGroup } from './moving-folders.ts'

/** The task that may end last comes first. */
export function moveHolders(view: StoreView, volume: Volume): readonly Task[] {
  if (volume.move?.phase !== 'stopping') return []
  return tasksOnGroup(view, volume.nodeId, groupOf(view, volume))
    .filter((task) => !isLive(task))
    .sort((a, b) => killAtMs(b) - killAtMs(a))
}
