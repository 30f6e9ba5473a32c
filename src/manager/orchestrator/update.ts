// Begins an update, shows what it waits for, and ends it. reconciler.ts replaces the tasks, and update-failures.ts evaluates them. All
// state is in the store, so that a new leader continues where the old one stopped.

import { CLOSED_MAX_MS } from '../../api/listening.ts'
import type { UpdateProgress } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/service-labels.ts'
import { updateWaitText } from '../../api/update-wait.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { endOfWatch } from '../loop/waits.ts'
import { currentUpdateSettings, isRollingBack } from '../tasks/service-settings.ts'
import { isRunning, newest, type StandingSlot } from '../tasks/slots.ts'
import { isUnderWay, progressOf } from '../tasks/update-run.ts'
import type { Obstacle } from './closed-task.ts'
import { reconcileSlots } from './reconciler.ts'
import type { ServicePlan } from './service-plan.ts'
import { actOnFailure, hasFailed } from './update-failures.ts'
import { isOfUpdate, isOutdated, outcomeOf } from './update-outcome.ts'

/**
 * Reconciles the slots, and keeps the record of their update.
 * @param standing all slots that the service keeps
 * @param wanted how many slots the service should have
 */
export function stepSlots(plan: ServicePlan, standing: readonly StandingSlot[], wanted: number): void {
  const state = plan.service.updateStatus?.State
  const progress = isUnderWay(state) ? progressOf(plan.service) : undefined
  // New tasks need the update's id, so they wait for the next pass. Tasks can also become outdated after the end of an update, for example
  // when a node returns. They are replaced, but the service's update status stays the same.
  if (!progress && (state === undefined || isUnderWay(state))) {
    const outdated = standing.filter((slot) => isOutdated(plan, slot)).length
    if (state !== undefined) plan.updateService({ updateProgress: newProgress(plan, outdated) })
    else if (outdated > 0) begin(plan, outdated)
    if (plan.writesService) return
  }
  const { slots, isHeld, obstacle } = reconcileSlots(plan, standing)
  if (!progress) return
  const outcomes = slots.map((slot) => outcomeOf(plan, slot))
  if (!plan.writesService) showWait(plan, progress, obstacle)
  if (isHeld || outcomes.includes('awaited') || plan.writesService) return
  const failing = slots.filter((_, at) => outcomes[at] === 'failing')
  finish(plan, progress, failing, slots.length, wanted)
}

/** Shows in the update's status what it waits for. At the progress deadline, the wait counts as a failure. */
function showWait(plan: ServicePlan, progress: UpdateProgress, obstacle: Obstacle | undefined): void {
  const { service, nowMs } = plan
  const what = isRollingBack(service) ? 'rollback' : 'update'
  const { waitsSince, waitsFor, waitsForSlot, isOverdue: wasOverdue = false, ...going } = progress
  const show = (Message: string, updateProgress: UpdateProgress): void =>
    plan.updateService({ updateStatus: { ...service.updateStatus, Message }, updateProgress })
  if (obstacle === undefined) {
    const Message = `${what} in progress`
    // Released clients give up on an update that names no wait, if its tasks have not changed for half a minute.
    const isKept = waitsFor === 'listener'
    if (isKept ? service.updateStatus?.Message !== Message : waitsSince !== undefined)
      show(Message, isKept ? progress : going)
    return
  }
  const lacksNode = obstacle.kind === 'node'
  // Each slot gets the whole time to open its port.
  const isSameWait = waitsFor === undefined || (waitsFor === obstacle.kind && waitsForSlot === obstacle.slot)
  const since = isSameWait ? waitsSince : undefined
  const withinMs = limitOf(plan, obstacle)
  const endMs = since === undefined || withinMs === Infinity ? Infinity : endOfWatch(parseTime(since), withinMs, plan)
  const isOverdue = endMs <= nowMs
  // The status message says "waits" only if a task has no node, and "holds" otherwise, because older clients give up when they read "waits".
  const message =
    lacksNode || obstacle.kind === 'replica' ? updateWaitText(what, obstacle.text) : `${what} holds: ${obstacle.text}`
  if (isOverdue && !obstacle.mayBeMigrating) {
    actOnFailure(plan, `after ${withinMs / 1000}s ${lacksNode ? 'with' : 'as'} ${obstacle.text}`, going)
  } else if (since === undefined || service.updateStatus?.Message !== message || isOverdue !== wasOverdue) {
    const wait = { waitsSince: since ?? formatTime(nowMs), waitsFor: obstacle.kind, ...(isOverdue && { isOverdue }) }
    show(message, { ...going, ...wait, ...(obstacle.slot && { waitsForSlot: obstacle.slot }), lastSlotDoneAt: '' })
  } else if (!isOverdue && endMs !== Infinity) plan.requeueAt(endMs)
}

/** After how long the wait fails the update. The wait for a listener is only a guess, and ends by itself. */
function limitOf({ service }: ServicePlan, { kind }: Obstacle): number {
  if (kind === 'listener') return Infinity
  return progressDeadlineMs(service.spec.Labels) ?? (kind === 'port' ? CLOSED_MAX_MS : Infinity)
}

function newProgress(plan: ServicePlan, totalSlots: number): UpdateProgress {
  const { specVersion } = plan.service
  return { id: plan.newId(), specVersion, failedTaskIds: [], totalSlots, lastSlotDoneAt: '' }
}

function begin(plan: ServicePlan, dirtySlots: number): void {
  plan.updateService({
    updateStatus: { State: 'updating', StartedAt: formatTime(plan.nowMs), Message: 'update in progress' },
    updateProgress: newProgress(plan, dirtySlots),
  })
}

function finish(
  plan: ServicePlan,
  progress: UpdateProgress,
  failing: readonly StandingSlot[],
  slots: number,
  wanted: number,
): void {
  const { service, nowMs } = plan
  const { delayMs, monitorMs } = currentUpdateSettings(service)
  if (progress.totalSlots > 0) {
    // The update must not complete before the update delay after the last slot is over. If the monitor period is
    // shorter than this delay, it is extended.
    const watchMs = delayMs >= monitorMs ? delayMs + 1_000 : monitorMs
    if (!progress.lastSlotDoneAt) {
      plan.updateService({ updateProgress: { ...progress, lastSlotDoneAt: formatTime(nowMs) } })
      plan.requeueAt(nowMs + watchMs)
      return
    }
    // A node that has returned since then may have brought another slot.
    const doneMs = plan
      .storedTasks()
      .filter((task) => isOfUpdate(plan, task) && isRunning(task))
      .reduce(
        (lastMs, { settledAt }) => Math.max(lastMs, settledAt ? parseTime(settledAt) : 0),
        parseTime(progress.lastSlotDoneAt),
      )
    const endMs = endOfWatch(doneMs, watchMs, plan)
    if (endMs > nowMs) {
      plan.requeueAt(endMs)
      return
    }
  }
  const rollingBack = isRollingBack(service)
  if (rollingBack && slots < wanted) return
  const what = rollingBack ? 'rollback' : 'update'
  if (failing.length > 0) {
    const State = rollingBack ? 'rollback_paused' : 'paused'
    const Message = `${what} paused as ${failingText(failing, slots)}`
    plan.updateService({ updateStatus: { ...service.updateStatus, State, Message } })
    return
  }
  plan.updateService({
    updateStatus: {
      ...service.updateStatus,
      State: rollingBack ? 'rollback_completed' : 'completed',
      CompletedAt: formatTime(nowMs),
      Message: `${what} completed`,
    },
  })
}

function failingText(failing: readonly StandingSlot[], slots: number): string {
  const last = newest(failing.flatMap(({ tasks }) => tasks.filter(hasFailed)))
  const old = failing.some(({ standing }) => standing.some(isRunning)) ? ', and the old ones run on' : ''
  return `the new tasks of ${failing.length} of ${slots} slots keep failing${last ? `, the last one ${last.id}` : ''}${old}`
}
