// Finds the stopping tasks that a move waits for, because it copies the last changes only when no task has the volumes.

import type { Task, Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { isLive } from '../../tasks/slots.ts'
import { killAtMs } from '../../tasks/stop-time.ts'
import { groupOf, namesOf, tasksMounting } from '../records/volume-users.ts'

/** The task that may end last comes first. */
export function moveHolders(view: StoreView, volume: Volume): readonly Task[] {
  if (volume.move?.phase !== 'stopping') return []
  return tasksMounting(view, volume.nodeId, namesOf(groupOf(view, volume)))
    .filter((task) => !isLive(task))
    .sort((a, b) => killAtMs(b) - killAtMs(a))
}
