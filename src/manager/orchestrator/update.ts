// Begins an update, shows what it waits for, and ends it. rules.ts replaces the tasks, and update-failures.ts evaluates them. All
// state is in the store, so that a new leader continues where the old one stopped.

import type { Task, UpdateProgress } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/services/service-labels.ts'
import { checkWaitMs } from '../../api/tasks/early-health.ts'
import { CLOSED_MAX_MS } from '../../api/tasks/listening.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { endOfWatch } from '../loop/waits.ts'
import { isRollingBack } from '../tasks/service-settings.ts'
import { hasEnded, hasFailed, hasNoNode, isOnTrial, isRunning, isStarting, newest, type Slot } from '../tasks/slots.ts'
import { progressOf, wordsOf } from '../tasks/update-run.ts'
import type { Pass } from './pass.ts'
import type { ServicePlan } from './service-plan.ts'
import type { SlotRecord } from './slot-record.ts'
import { actOnFailure, isOverdue } from './update-failures.ts'
import type { Obstacle } from './update-obstacle.ts'
import { isOfUpdate, isOutdated, outcomeOf } from './update-outcome.ts'
import { obstacleOf } from './update-wait.ts'
import { updateWaitText } from './update-wait-text.ts'

/**
 * Tasks can also become outdated after the end of an update, for example when a node returns. They are replaced without a new status.
 * @returns whether an update or a rollback begins
 */
export function beginUpdate(plan: ServicePlan, slots: readonly Slot[]): boolean {
  const { service, isUpdating } = plan
  if (isUpdating ? progressOf(service) : service.updateStatus?.State) return false
  const isDue = (slot: Slot): boolean => plan.currentTasks(slot).some((task) => isOutdated(plan, task))
  if (!isUpdating && !slots.some(isDue)) return false
  const unfinished = slots.flatMap((slot) => unfinishedTasks(plan, slot))
  // With its tasks, the last update passes on the slots against which their failures count.
  const ids = new Set(unfinished.map(({ origin }) => origin?.updateId))
  const totalSlots = slots.filter(
    (slot) => isDue(slot) || slot.live.some(({ origin }) => ids.has(origin?.updateId)),
  ).length
  const id = plan.newId()
  const begun = { State: 'updating', StartedAt: formatTime(plan.nowMs), Message: 'update in progress' } as const
  plan.updateService({
    updateStatus: isUpdating ? service.updateStatus : begun,
    updateProgress: {
      id,
      specVersion: service.specVersion,
      failedTaskIds: [],
      failedSlots: [],
      totalSlots,
      lastSlotDoneAt: '',
    },
  })
  for (const task of unfinished) plan.note({ ...task, origin: { ...task.origin!, updateId: id } })
  return true
}

/** Every change of the service begins a new update, even a scale. It takes over the starts that the last one has left to watch. */
function unfinishedTasks(plan: ServicePlan, { live }: Slot): readonly Task[] {
  if (live.every(hasNoNode)) return []
  const isOpen = (task: Task): boolean => isOnTrial(task) && !hasEnded(task)
  return live.filter((task) => isOpen(task) && !plan.isDirty(task) && !isOverdue(plan, task))
}

/** @param wanted how many slots the service should have */
export function reportUpdate(pass: Pass, wanted: number): void {
  const { plan, slots, blocker } = pass
  if (!plan.isUpdating) return
  const progress = progressOf(plan.service)!
  showWait(plan, progress, obstacleOf(pass))
  if (
    blocker ||
    !plan.isEmpty ||
    slots.some((slot) => outcomeOf(plan, slot) === 'awaited') ||
    isMonitoring(plan, progress)
  )
    return
  const failing = slots.filter((slot) => outcomeOf(plan, slot) === 'failing')
  if (!isRollingBack(plan.service) || slots.length >= wanted) finish(plan, failing, slots.length)
}

/** Shows in the update's status what it waits for. At the progress deadline, the wait counts as a failure. */
function showWait(plan: ServicePlan, progress: UpdateProgress, obstacle: Obstacle | undefined): void {
  const { service, nowMs } = plan
  const { what } = wordsOf(service)
  const { waitsSince, waitsFor, waitsForSlot, waitsUntil, isOverdue: wasOverdue = false, ...going } = progress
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
  const isSameWait = waitsFor === obstacle.kind && waitsForSlot === obstacle.slot
  const since = isSameWait ? waitsSince : undefined
  const withinMs = limitOf(plan, obstacle)
  const isLate =
    since !== undefined && withinMs < Infinity && !plan.isBefore(endOfWatch(parseTime(since), withinMs, plan))
  // The status message says "waits" only if a task has no node, and "holds" otherwise, because clients of 0.9.0 give up when they read "waits".
  const message =
    lacksNode || obstacle.kind === 'replica' ? updateWaitText(what, obstacle.text) : `${what} holds: ${obstacle.text}`
  const until = obstacle.kind === 'port' ? formatTime((since ? parseTime(since) : nowMs) + withinMs) : undefined
  if (isLate && !obstacle.mayBeMigrating) {
    actOnFailure(plan, `after ${withinMs / 1000}s ${lacksNode ? 'with' : 'as'} ${obstacle.text}`, going)
  } else if (
    since === undefined ||
    service.updateStatus?.Message !== message ||
    isLate !== wasOverdue ||
    until !== waitsUntil
  ) {
    const wait = {
      waitsSince: since ?? formatTime(nowMs),
      waitsFor: obstacle.kind,
      ...(until && { waitsUntil: until }),
      ...(isLate && { isOverdue: isLate }),
    }
    show(message, { ...going, ...wait, ...(obstacle.slot && { waitsForSlot: obstacle.slot }), lastSlotDoneAt: '' })
  }
}

/** After how long the wait fails the update. The wait for a listener is only a guess, and ends by itself. */
function limitOf(plan: ServicePlan, { kind, statedMs }: Obstacle): number {
  if (kind === 'listener') return Infinity
  if (kind === 'port') return statedMs ?? CLOSED_MAX_MS
  const deadlineMs = progressDeadlineMs(plan.service.spec.Labels)
  return (deadlineMs ?? Infinity) + checkWaitMs(plan.storedTasks().filter(isStarting))
}

/** Whether the monitor period after the last slot is not over. It begins with the first call, and outlasts the update delay. */
function isMonitoring(plan: ServicePlan, progress: UpdateProgress): boolean {
  const { delayMs, monitorMs } = plan.settings
  if (progress.totalSlots === 0) return false
  if (!progress.lastSlotDoneAt) {
    plan.updateService({ updateProgress: { ...progress, lastSlotDoneAt: formatTime(plan.nowMs) } })
    return true
  }
  // A node that has returned since then may have brought another slot.
  const doneMs = plan
    .storedTasks()
    .filter((task) => isOfUpdate(plan, task) && isRunning(task))
    .flatMap(({ settledAt }) => settledAt ?? [])
    .reduce((lastMs, at) => Math.max(lastMs, parseTime(at)), parseTime(progress.lastSlotDoneAt))
  return plan.isBefore(endOfWatch(doneMs, delayMs >= monitorMs ? delayMs + 1_000 : monitorMs, plan))
}

function finish(plan: ServicePlan, failing: readonly SlotRecord[], slots: number): void {
  const { what, paused, completed } = wordsOf(plan.service)
  const end =
    failing.length > 0
      ? { State: paused, Message: `${what} paused as ${failingText(failing, slots)}` }
      : { State: completed, CompletedAt: formatTime(plan.nowMs), Message: `${what} completed` }
  plan.updateService({ updateStatus: { ...plan.service.updateStatus, ...end } })
}

function failingText(failing: readonly SlotRecord[], slots: number): string {
  const last = newest(failing.flatMap(({ tasks }) => tasks.filter(hasFailed)))
  const old = failing.some(({ task }) => isRunning(task)) ? ', and the old ones run on' : ''
  return `the new tasks of ${failing.length} of ${slots} slots keep failing${last ? `, the last one ${last.id}` : ''}${old}`
}
