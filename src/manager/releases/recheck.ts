// Looks again at a service that has converged before the others of its release, because it may have crashed since. Those crashes do not
// fail the release: the service may only have lacked one of the others. But it has to show that it now stays up.

import { failureSeries, RECOVERY_MS } from '../../api/convergence/failure-series.ts'
import type { Stage } from '../../api/convergence/service-watch.ts'
import { slotCondition } from '../../api/convergence/slot-condition.ts'
import { isDone, reasonOf } from '../../api/convergence/slot-state.ts'
import { oldestFirst, placedStartMs } from '../../api/convergence/slot-task.ts'
import type { Service, Task } from '../../api/objects.ts'
import { restartSettings } from '../../api/restart-settings.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { NO_PROGRESS_MS, noProgressText } from '../../lib/time/no-progress.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isGlobal, replicas } from '../tasks/service-settings.ts'
import { isDown, isInvalidNode, isLive, type Slot, slotsOf } from '../tasks/slots.ts'
import { unquoted } from './step-watches.ts'

export const RECHECK_TEXT = 'a task has crashed meanwhile, verifying that tasks are stable'

/** One crash may still be that of a task which started before the others were up. */
const CRASHES_TO_FAIL = 2
const CONVERGED: Stage = { kind: 'converged' }

/** @param sinceMs when all services of the release had converged */
export function recheck(view: StoreView, service: Service, sinceMs: number, nowMs: number): Stage {
  // A service with a long restart delay, such as a backup loop, could not show anything in time.
  if (service.jobStatus || restartSettings(service.spec.TaskTemplate ?? {}).delayMs >= RECOVERY_MS) return CONVERGED
  const open = wantedSlots(view, service)
    .map(({ tasks }) => slotStage(view, service, tasks.toSorted(oldestFirst), { sinceMs, nowMs }))
    .filter(({ kind }) => kind !== 'converged')
  return open.find(({ kind }) => kind === 'failed') ?? open[0] ?? CONVERGED
}

/** A slot that a scale or a drain has removed may still have failed tasks in its history. */
function wantedSlots(view: StoreView, { id, spec }: Service): readonly Slot[] {
  const tasks = view.tasksOfService(id).filter(({ desiredState }) => desiredState !== 'remove')
  if (isGlobal(spec))
    return slotsOf(
      tasks.filter(({ nodeId }) => !isInvalidNode(view.get('node', nodeId))),
      true,
    )
  const slots = slotsOf(tasks, false)
  const filled = slots.filter(({ live }) => live.length > 0)
  return filled.length >= replicas(spec) ? filled : slots
}

function slotStage(
  view: StoreView,
  service: Service,
  tasks: readonly Task[],
  { sinceMs, nowMs }: { readonly sinceMs: number; readonly nowMs: number },
): Stage {
  const series = failureSeries(tasks, nowMs)
  if (!series || series.timesWithSpec === 0 || series.how === 'rejected') return CONVERGED
  const slot = slotCondition(tasks, { nowMs, isNodeDown: (id) => isDown(view.get('node', id)) })
  // Queue workers exit with 0 after a while, to be started afresh.
  if (isDone(service.spec, slot) || series.how === 'exit-0') return CONVERGED
  const { task, serving } = slot
  const cause = series.last ? `: ${reasonOf(unquoted(series.last))}` : ''
  if (!isLive(task))
    return shouldRestart(service, task, tasks) ? CONVERGED : { kind: 'failed', reason: `a task failed${cause}` }
  // The lifetime is 0 if it is unknown or very long.
  const trialMs = Math.min(2 * series.longestLifeMs || RECOVERY_MS, RECOVERY_MS)
  const leftMs = serving ? endOfWait(placedStartMs(serving), trialMs, nowMs) - nowMs : Infinity
  if (leftMs <= 0) return CONVERGED
  const later = tasks.filter(({ meta }) => parseTime(meta.createdAt) > sinceMs).length
  // If the task history does not reach back far enough, all failures count.
  const times = later === tasks.length ? series.times : Math.min(later, series.times)
  if (times >= CRASHES_TO_FAIL)
    return { kind: 'failed', reason: `a task failed ${series.times} times in a row${cause}` }
  if (serving) return { kind: 'verifying', leftMs }
  if (nowMs - sinceMs < NO_PROGRESS_MS) return { kind: 'coming', why: RECHECK_TEXT }
  return { kind: 'failed', reason: `${noProgressText(NO_PROGRESS_MS)} after a task failed${cause}` }
}
