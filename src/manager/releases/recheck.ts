// Looks again at a service that has converged before the others of its release, because it may have crashed since. Those crashes do not
// fail the release: the service may only have lacked one of the others. But it has to show that it now stays up. A database without a
// health check converges before it listens, so the crashes may go on for a while if the release has started such a service. One with
// a check may do the same (late-listener.ts), but an automatic rollback does not wait on that guess.

import { failureSeries, RECOVERY_MS } from '../../api/convergence/failure-series.ts'
import { type SlotCondition, slotCondition } from '../../api/convergence/slot-condition.ts'
import { isDone, reasonOf } from '../../api/convergence/slot-state.ts'
import { oldestFirst, placedStartMs } from '../../api/convergence/slot-task.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { hasHealthCheck } from '../../api/tasks/implied-wait.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { NO_PROGRESS_MS, noProgressText } from '../../lib/time/no-progress.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isGlobal, replicas } from '../tasks/service-settings.ts'
import { isDown, isInvalidNode, isLive, newest, type Slot, slotsOf } from '../tasks/slots.ts'
import { isLateFor } from './late-listener.ts'
import { unquoted } from './step-watches.ts'

export type Recheck =
  | { readonly kind: 'converged' }
  | { readonly kind: 'open'; readonly reason: string; readonly crashingSince: string; readonly isCrashing: boolean }
  | { readonly kind: 'failed'; readonly reason: string }

interface Trial {
  /** when all services of the release had converged */
  readonly sinceMs: number
  /** undefined at the first look */
  readonly crashingSince: string | undefined
  readonly release: Release
  /** whether a failure rolls the release back */
  readonly rollsBack: boolean
  /** The service needs another one that has been slow to listen, so its crashes do not count. */
  readonly isExcused: boolean
  readonly nowMs: number
}

/** One crash may still be that of a task which started before the others were up. */
const CRASHES_TO_FAIL = 2
/** How long the crashes may go on if another service of the release may still be starting. */
const CRASHING_MAX_MS = 120_000
const CONVERGED: Recheck = { kind: 'converged' }
const TRIAL_TEXT = 'a task has crashed meanwhile, verifying that tasks are stable'
const CRASHING_TEXT = `a task keeps crashing, waiting up to ${CRASHING_MAX_MS / 60_000} minutes because another service of the release may still be starting`

export function recheck(view: StoreView, service: Service, trial: Trial): Recheck {
  // A service with a long restart delay, such as a backup loop, could not show anything in time.
  if (service.jobStatus || restartSettings(service.spec.TaskTemplate ?? {}).delayMs >= RECOVERY_MS) return CONVERGED
  const open = wantedSlots(view, service)
    .map(({ tasks }) => slotStage(view, service, tasks.toSorted(oldestFirst), trial))
    .filter(({ kind }) => kind !== 'converged')
  return open.find(({ kind }) => kind === 'failed') ?? open[0] ?? CONVERGED
}

function mayAwaitOther(view: StoreView, crashing: Service, trial: Trial): boolean {
  return trial.release.steps.some(({ service, action, startsAgain }) => {
    const other = view.byName('service', service)
    const isChanged = action === 'create' || action === 'update' || startsAgain
    if (!other || other.id === crashing.id || !isChanged) return false
    return mayBeStarting(view, other, trial) || (!trial.rollsBack && isLateFor(view, other, crashing, trial.nowMs))
  })
}

/** The service has converged. So it has passed its health check if it has one, and has completed if it is one-shot work. */
function mayBeStarting(view: StoreView, service: Service, { release, nowMs }: Trial): boolean {
  const started = view
    .tasksOfService(service.id)
    .filter(({ meta }) => parseTime(meta.createdAt) >= parseTime(release.meta.createdAt))
  const last = newest(started)
  if (!last || service.jobStatus) return false
  if (started.some((task) => task.specVersion === last.specVersion && hasHealthCheck(task))) return false
  return !wantedSlots(view, service).every(({ tasks }) =>
    isDone(service.spec, conditionOf(view, tasks.toSorted(oldestFirst), nowMs)),
  )
}

function conditionOf(view: StoreView, tasks: readonly Task[], nowMs: number): SlotCondition<Task> {
  return slotCondition(tasks, { nowMs, isNodeDown: (id) => isDown(view.get('node', id)) })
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

function slotStage(view: StoreView, service: Service, tasks: readonly Task[], trial: Trial): Recheck {
  const { sinceMs, release, nowMs } = trial
  const series = failureSeries(tasks, nowMs)
  if (!series || series.timesWithSpec === 0 || series.how === 'rejected') return CONVERGED
  const slot = conditionOf(view, tasks, nowMs)
  // Queue workers exit with 0 after a while, to be started afresh.
  if (isDone(service.spec, slot) || series.how === 'exit-0') return CONVERGED
  const { task, serving } = slot
  const cause = series.last ? `: ${reasonOf(unquoted(series.last))}` : ''
  if (!isLive(task))
    return shouldRestart(service, task, tasks) ? CONVERGED : { kind: 'failed', reason: `a task failed${cause}` }
  // The lifetime is 0 if it is unknown or very long.
  const trialMs = Math.min(2 * series.longestLifeMs || RECOVERY_MS, RECOVERY_MS)
  if (serving && endOfWait(placedStartMs(serving), trialMs, nowMs) <= nowMs) return CONVERGED
  const later = tasks.filter(({ meta }) => parseTime(meta.createdAt) > sinceMs).length
  // If the task history does not reach back far enough, all failures count.
  const times = later === tasks.length ? series.times : Math.min(later, series.times)
  const { crashingSince = formatTime(Math.max(parseTime(series.since), parseTime(release.meta.createdAt))) } = trial
  const isCrashing = times >= CRASHES_TO_FAIL
  // The task was created at the last crash.
  const crashingMs = parseTime(task.meta.createdAt) - parseTime(crashingSince)
  if (isCrashing && !trial.isExcused && (crashingMs >= CRASHING_MAX_MS || !mayAwaitOther(view, service, trial)))
    return { kind: 'failed', reason: `a task failed ${series.times} times in a row${cause}` }
  if (serving || nowMs - sinceMs < NO_PROGRESS_MS)
    return { kind: 'open', reason: isCrashing ? `${CRASHING_TEXT}${cause}` : TRIAL_TEXT, crashingSince, isCrashing }
  return { kind: 'failed', reason: `${noProgressText(NO_PROGRESS_MS)} after a task failed${cause}` }
}
