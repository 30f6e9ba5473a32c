// Reports tasks that are slow to leave their node. This is only a hint, because they serve meanwhile.

import type { Task } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { slotName } from '../diagnosis/why-history.ts'
import { ageMs } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { leavingText } from '../tasks/leaving.ts'
import { isRunning } from '../tasks/slots.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { STALLED_TIMEOUT_MS } from './late-slot.ts'
import { command } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'

/** At most one hint for each service. */
export function moveHints(view: StoreView, counts: readonly ReplicaCount[], nowMs: number): readonly HintJson[] {
  const isLate = (task: Task): boolean =>
    task.leaving !== undefined && isRunning(task) && ageMs(parseTime(task.leaving.since), nowMs) >= STALLED_TIMEOUT_MS
  return counts.flatMap(({ service }) => {
    const task = view.tasksOfService(service.id).find(isLate)
    const text = task && leavingText(service, task)
    if (!task || !text) return []
    return {
      Summary: `${slotName(view, task)} should leave node ${nodeName(view, task.nodeId)}, and ${text.state}`,
      Advice: `${text.advice}.`,
      Command: command('why', '--type', 'service', service.spec.Name ?? ''),
    }
  })
}
