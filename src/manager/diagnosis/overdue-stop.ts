// Reports a container that its engine has not ended in time. The engine waits until its log driver has taken the last line, so a log server
// that reads nothing holds a killed container for ever. A successor that needs its volume or its port cannot start meanwhile.

import { isUnknown } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { isLive, mayRun } from '../tasks/slots.ts'
import { stopTimeMs } from '../tasks/stop-time.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { slotName } from './why-history.ts'

/** The time that an engine gets after the stop's own time limits. */
const OVERDUE_MS = 30_000

export function isStopOverdue(view: StoreView, task: Task, nowMs: number): boolean {
  const { state, error, isNotReady, restartPhase } = task.status
  // A running task has an error if its worker stops it as unhealthy, or has found that its process is gone.
  const isEnding = isLive(task) ? state === 'running' && error !== '' && !isNotReady && !restartPhase : mayRun(task)
  if (!isEnding) return false
  const node = view.get('node', task.nodeId)
  // A node that is away or has no engine is a problem of its own.
  if (isUnknown(task) || node?.status.state !== 'ready' || node.awayUntil || node.description.EngineOutage) return false
  return ageMs(parseTime(task.meta.updatedAt), nowMs) >= stopTimeMs(task) + OVERDUE_MS
}

export function overdueStopText(view: StoreView, task: Task): string {
  const driver = (task.spec.LogDriver ?? task.logDriver)?.Name
  return (
    `the engine on node ${nodeName(view, task.nodeId)} has not ended the container of ${slotName(view, task)} (task ${task.id}); ` +
    `its log driver${driver ? ` ${driver}` : ''} may be blocked, or a mount may hang`
  )
}
