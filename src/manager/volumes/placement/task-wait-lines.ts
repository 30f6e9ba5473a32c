// What a task that waits for a lost volume says, with a line for each way back. Its stored error has the same words in one line. Pure.

import type { Task } from '../../../api/objects.ts'
import { storedObject, wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { waitClauses } from '../advice/wait-texts.ts'
import { apartText } from '../moves/gathering.ts'
import { isLost } from '../records/volume-users.ts'
import { volumeFilter } from './volume-filter.ts'

/** undefined if the task waits for something else. It reads the whole store like the scheduler, so redact the lines like the task's error. */
export function lostVolumeLines(scoped: StoreView, shown: Task, nowMs: number): readonly string[] | undefined {
  const [view, task] = [wholeView(scoped), storedObject(scoped, shown)]
  if (task.nodeId || task.status.wait?.For !== 'volume' || apartText(view, task)) return undefined
  const filter = volumeFilter(view, task, [])
  const volume = filter?.needed[0]
  if (!volume || filter.waitText || !isLost(view, volume)) return undefined
  return waitClauses(view, volume, { obstacle: '', writer: undefined }, nowMs)
}

/** The task's error as a reason of `why`. The semicolons keep the ways apart where line breaks are not shown. */
export function volumeWaitReason(view: StoreView, task: Task, nowMs: number): string {
  return lostVolumeLines(view, task, nowMs)?.join(';\n') ?? task.status.error
}
