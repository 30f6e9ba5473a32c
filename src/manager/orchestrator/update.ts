// The updater: replaces outdated tasks slot by slot, and pauses the update or rolls it back if too many new tasks fail.
// All its state is in the store, so that a new leader continues where the old leader stopped. A task that an update
// created stores the update's id and the time at which the task settled. A task settles when the updater sees for the
// first time that it runs or has ended. The service stores which tasks have failed and when the last slot was done.

import type { Service, Task, UpdateProgress } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/service-labels.ts'
import { compareTaskStates, type TaskState } from '../../api/spec.ts'
import { updateWaitText } from '../../api/update-wait.ts'
import { formatTime, parseTime } from '../../lib/clock.ts'
import { compareText } from '../../lib/compare-text.ts'
import { endOfWait, endOfWatch, isFromTheFuture } from '../loop/waits.ts'
import type { Change } from '../store/types.ts'
import { loginAfterRollback } from './next-login.ts'
import type { ServicePlan } from './service-plan.ts'
import { currentUpdateSettings, isRollingBack, type UpdateSettings } from './service-settings.ts'
import { hasEnded, isDown, isInvalidNode, isLive, isRunning, isStarting, mayRun, newest, type Slot } from './slots.ts'
import { isPaused, isUnderWay, progressOf } from './update-run.ts'

export interface StandingSlot extends Slot {
  /** the tasks that represent the slot: those that were not told to stop or, if there are none, the last task */
  readonly standing: readonly Task[]
  /** true if this pass has already changed the slot */
  readonly busy: boolean
}

/** After this many failures in a row in a slot, the update no longer waits for the slot. */
const FAILURES_TO_GIVE_UP = 3
/** Nearly every change in the cluster can make room for a successor, so an update that waits for room looks again after this time. */
const ROOM_RETRY_MS = 2_000

/**
 * States that count as a failure of the update. `complete` is among them, because a service's tasks should run until
 * they are told to stop.
 */
const FAILURES: ReadonlySet<TaskState> = new Set(['complete', 'failed', 'rejected'])

/**
 * Counts the failures of tasks that the current update created. If there are too many, pauses the update or rolls it back.
 * @returns 'stop' if the update was paused or rolled back; the caller must then make no other changes in this pass
 */
export function judgeUpdate(plan: ServicePlan, tasks: readonly Task[]): 'go' | 'stop' {
  const { service } = plan
  const progress = progressOf(service)
  const settings = currentUpdateSettings(service)
  if (!isUnderWay(service.updateStatus?.State) || !progress || settings.failureAction === 'continue') return 'go'
  const late = lateTask(plan, tasks, progress)
  if (late) {
    const failedTaskIds = [...progress.failedTaskIds, late.task.id]
    const cause = `as task ${late.task.id} did not run within ${late.withinMs / 1000}s`
    actOnFailure(plan, settings, cause, { ...progress, failedTaskIds })
    return 'stop'
  }
  const failed = tasks.filter((task) => isNewFailure(task, progress, settings.monitorMs, plan.nowMs)).sort(byEnd)
  if (failed.length === 0) return 'go'
  const before = progress.failedTaskIds.length
  const decisive = failed.find((_, at) => (before + at + 1) / progress.totalSlots > settings.maxFailureRatio)
  const failedTaskIds = [...progress.failedTaskIds, ...failed.map((task) => task.id)]
  if (!decisive) {
    plan.updateService({ updateProgress: { ...progress, failedTaskIds } })
    return 'go'
  }
  const cause = `due to failure or early termination of task ${decisive.id}`
  actOnFailure(plan, settings, cause, { ...progress, failedTaskIds })
  return 'stop'
}

function isNewFailure(task: Task, progress: UpdateProgress, monitorMs: number, nowMs: number): boolean {
  if (task.origin?.updateId === undefined || task.origin.updateId !== progress.id) return false
  if (!FAILURES.has(task.status.state) || progress.failedTaskIds.includes(task.id)) return false
  if (task.settledAt === undefined) return true
  const settledMs = parseTime(task.settledAt)
  const endedMs = Math.min(nowMs, Math.max(settledMs, parseTime(task.status.timestamp)))
  return endedMs - settledMs <= monitorMs
}

/**
 * Returns a task of the current update that still does not run at the progress deadline. Because of such a task, the
 * update is paused or rolled back even if the settings allow some failures. Otherwise the update would wait for the
 * task for ever.
 */
function lateTask(
  plan: ServicePlan,
  tasks: readonly Task[],
  progress: UpdateProgress,
): { readonly task: Task; readonly withinMs: number } | undefined {
  const withinMs = progressDeadlineMs(plan.service.spec.Labels)
  if (withinMs === undefined) return undefined
  for (const task of tasks) {
    if (task.origin?.updateId === undefined || task.origin.updateId !== progress.id) continue
    if (isLate(plan, task, withinMs)) return { task, withinMs }
  }
  return undefined
}

/**
 * Whether the task does not run although `withinMs` have passed since its creation. If this time is not over yet,
 * schedules another pass for its end.
 */
function isLate(plan: ServicePlan, task: Task, withinMs: number | undefined): boolean {
  if (withinMs === undefined || !isLive(task) || compareTaskStates(task.status.state, 'running') >= 0) return false
  const createdMs = parseTime(task.meta.createdAt)
  const deadlineMs = isFromTheFuture(createdMs, plan.nowMs)
    ? createdMs + withinMs
    : endOfWatch(createdMs, withinMs, plan)
  if (deadlineMs <= plan.nowMs) return true
  plan.lookAgainAt(deadlineMs)
  return false
}

function byEnd(a: Task, b: Task): number {
  return compareText(a.status.timestamp, b.status.timestamp) || compareText(a.id, b.id)
}

function actOnFailure(
  plan: ServicePlan,
  settings: UpdateSettings,
  cause: string,
  updateProgress: UpdateProgress,
): void {
  const { service } = plan
  const rollsBack = settings.failureAction === 'rollback'
  if (rollsBack && !isRollingBack(service) && service.previousSpec) {
    plan.updateService({
      spec: service.previousSpec,
      // `Store.apply` replaces 0 with a new version, so that earlier failures of tasks with the same spec do not count.
      specVersion: 0,
      previousSpec: undefined,
      previousSpecVersion: undefined,
      registryAuth: loginAfterRollback(service, service.previousSpec, plan.storedTasks()),
      previousRegistryAuth: '',
      updateStatus: { ...service.updateStatus, State: 'rollback_started', Message: `update rolled back ${cause}` },
      updateProgress: undefined,
    })
    return
  }
  const what = rollsBack && isRollingBack(service) ? 'rollback' : 'update'
  const State = isRollingBack(service) ? 'rollback_paused' : 'paused'
  plan.updateService({
    updateStatus: { ...service.updateStatus, State, Message: `${what} paused ${cause}` },
    updateProgress,
  })
}

/**
 * Takes the next steps of an update, if there is one.
 * @param slots all slots that the service keeps
 * @param wanted how many slots the service should have
 */
export function stepUpdate(plan: ServicePlan, slots: readonly StandingSlot[], wanted: number): void {
  const { service } = plan
  const state = service.updateStatus?.State
  const step = new UpdateStep(plan)
  for (const slot of slots) step.look(slot)
  if (isPaused(state)) {
    step.tidy()
    return
  }
  if (!isUnderWay(state)) {
    if (step.dirty === 0) step.tidy()
    else if (state === undefined) begin(plan, step.dirty)
    // Tasks can become outdated after the end of an update, for example when a node returns. They are replaced, but the service's update
    // status stays the same.
    else step.advance()
    return
  }
  const progress = progressOf(service)
  if (!progress) {
    plan.updateService({ updateProgress: newProgress(plan, step.dirty) })
    return
  }
  step.advance()
  if (!plan.writesService) showWait(plan, progress, step.obstacle)
  if (step.isOver && !plan.writesService) finish(plan, progress, step.failing, slots.length, wanted)
}

/** Says in the update's status whether it waits for room, and ends that wait at the progress deadline. */
function showWait(plan: ServicePlan, progress: UpdateProgress, obstacle: string | undefined): void {
  const { service, nowMs } = plan
  const what = isRollingBack(service) ? 'rollback' : 'update'
  const { waitsSince, ...going } = progress
  const show = (Message: string, updateProgress: UpdateProgress): void =>
    plan.updateService({ updateStatus: { ...service.updateStatus, Message }, updateProgress })
  if (obstacle === undefined) {
    if (waitsSince !== undefined) show(`${what} in progress`, going)
    return
  }
  const withinMs = progressDeadlineMs(service.spec.Labels)
  const message = updateWaitText(what, obstacle)
  if (
    waitsSince !== undefined &&
    withinMs !== undefined &&
    endOfWatch(parseTime(waitsSince), withinMs, plan) <= nowMs
  ) {
    actOnFailure(plan, currentUpdateSettings(service), `after ${withinMs / 1000}s with ${obstacle}`, going)
  } else if (waitsSince === undefined || service.updateStatus?.Message !== message) {
    show(message, { ...going, waitsSince: waitsSince ?? formatTime(nowMs) })
  }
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

/** One pass of the updater: `look` examines each slot, then `advance` stops superfluous tasks and starts new ones. */
class UpdateStep {
  /** number of slots with an outdated task */
  dirty = 0
  /** slots that could not be updated, because their new tasks have failed for good or keep failing */
  readonly failing: StandingSlot[] = []
  readonly #plan: ServicePlan
  readonly #settings: UpdateSettings
  readonly #runId: string
  readonly #progressDeadlineMs: number | undefined
  readonly #startable: StandingSlot[] = []
  readonly #changes: (readonly Change[])[] = []
  /** number of slots that are being updated; limited by `parallelism` */
  #places = 0
  #unsettled = 0
  /** why the first slot that keeps its old task has no place for a new one */
  #obstacle: string | undefined

  constructor(plan: ServicePlan) {
    const { service } = plan
    this.#plan = plan
    this.#settings = currentUpdateSettings(service)
    this.#runId = progressOf(service)?.id ?? `v${service.specVersion}`
    this.#progressDeadlineMs = progressDeadlineMs(service.spec.Labels)
  }

  /** Whether all slots are updated and their new tasks have run or failed. */
  get isOver(): boolean {
    return this.#startable.length === 0 && this.#unsettled === 0
  }

  /** Why the update waits for room; undefined if it does not, or if other slots still make progress. */
  get obstacle(): string | undefined {
    return this.#places > 0 ? undefined : this.#obstacle
  }

  look(slot: StandingSlot): void {
    if (slot.busy) {
      this.#places++
      this.#unsettled++
      return
    }
    const dirty = slot.standing.filter((task) => this.#plan.isDirty(task))
    const clean = slot.standing.filter((task) => !dirty.includes(task))
    if (dirty.length > 0) this.dirty++
    const made = newest(slot.tasks.filter((task) => task.origin?.updateId === this.#runId))
    const settled = made ? this.#follow(made) : []
    this.#changes.push([...settled, ...this.#replaced(slot, dirty, clean)])
    const outcome = this.#outcomeOf(slot, dirty, clean)
    if (outcome === 'awaited') this.#unsettled++
    else if (outcome === 'failing') this.failing.push(slot)
  }

  /**
   * Says whether the update is done with this slot (`done`), still waits for it (`awaited`), or has failed there
   * (`failing`). An update is done with a slot as soon as no outdated task runs there: if the new task fails, the
   * restart policy replaces it. A rollback is done with a slot only when a task with the restored spec runs there. But
   * if the restart policy had stopped the slot before the rollback, nothing has to run there.
   */
  #outcomeOf(slot: StandingSlot, dirty: readonly Task[], clean: readonly Task[]): 'done' | 'awaited' | 'failing' {
    const keepsOld = dirty.some(isRunning)
    const runs = clean.some(isRunning)
    if (!keepsOld && (runs || !isRollingBack(this.#plan.service) || this.#rests(slot))) return 'done'
    // The old and the new task both run. This pass tells the old task to stop, and the update waits for its end.
    if (runs) return 'awaited'
    const next = newest(clean.filter(isLive))
    if (!next || (next.failures ?? 0) >= FAILURES_TO_GIVE_UP) return 'failing'
    return isLate(this.#plan, next, this.#progressDeadlineMs) ? 'failing' : 'awaited'
  }

  /**
   * Whether the slot may stay without a running task: its tasks have completed, or they have ended and this update has
   * created no task there.
   */
  #rests({ standing, tasks }: StandingSlot): boolean {
    if (standing.every((task) => task.status.state === 'complete')) return true
    return standing.every(hasEnded) && !tasks.some((task) => task.origin?.updateId === this.#runId)
  }

  /** Applies the changes that `look` has collected. They also stop a second task that an earlier update has left in a slot. */
  tidy(): void {
    for (const changes of this.#changes) this.#plan.add(...changes)
  }

  advance(): void {
    this.tidy()
    for (const slot of [...this.#startable]) {
      if (this.#places >= this.#settings.parallelism || this.#plan.isFull) return
      if (this.#mustStay(slot.standing)) continue
      this.#places++
      this.#unsettled++
      this.#start(slot)
    }
  }

  /**
   * Records when a task that this update created has settled, that is, when it runs or has ended. The slot still counts
   * as being updated until the update delay has passed since then.
   */
  #follow(made: Task): readonly Change[] {
    const { nowMs } = this.#plan
    if (compareTaskStates(made.status.state, 'running') < 0) {
      // With the failure action `continue`, the update no longer waits for a task that does not run at the progress
      // deadline.
      const abandoned =
        this.#settings.failureAction === 'continue' && isLate(this.#plan, made, this.#progressDeadlineMs)
      if (isLive(made) && !abandoned) {
        this.#places++
        this.#unsettled++
      }
      return []
    }
    const settledMs = made.settledAt === undefined ? nowMs : parseTime(made.settledAt)
    const freeMs = endOfWait(settledMs, this.#settings.delayMs, nowMs)
    if (freeMs > nowMs) {
      this.#places++
      this.#plan.lookAgainAt(freeMs)
    }
    return made.settledAt === undefined ? [this.#plan.update(made, { settledAt: formatTime(nowMs) })] : []
  }

  /**
   * Returns the changes that stop superfluous tasks in a slot with several tasks or an outdated task. If the slot needs
   * a new task, also adds it to `#startable`.
   */
  #replaced(slot: StandingSlot, dirty: readonly Task[], clean: readonly Task[]): readonly Change[] {
    if (dirty.length === 0 && slot.standing.length <= 1) return []
    if (clean.length === 0) {
      // An interrupted start-first update can leave several outdated tasks that run in the same slot. Only the newest
      // is kept, because it may take long until this update replaces it, for example if the update is paused.
      const running = dirty.filter(isRunning)
      if (running.length > 1) {
        this.#unsettled++
        return this.#stop(running.filter((task) => task !== newest(running)))
      }
      // If the newest task has failed during this update, the update makes no second attempt. With start-first, the old
      // task then keeps running. If the newest task has completed, the old task is stopped.
      const tried = newest(slot.tasks)
      const isTried = tried && FAILURES.has(tried.status.state) && !this.#isOfEarlierRun(tried)
      if (!isTried) this.#startable.push(slot)
      else if (tried.status.state === 'complete') return this.#stop(dirty)
      return []
    }
    // If the new task has lost its node or the node is drained, the restart supervisor first replaces the new task.
    if (clean.some((task) => task.nodeId !== '' && isInvalidNode(this.#plan.node(task.nodeId)))) return []
    const runs = newest(clean.filter(isRunning))
    if (runs) {
      const others = slot.standing.filter((task) => task !== runs && !isUnrecorded(task, slot, this.#runId))
      return this.#stop(others.filter((task) => !isMovingIn(this.#plan.service, task)))
    }
    const next = newest(clean)
    if (next?.failures && this.#isOfEarlierRun(next)) {
      this.#startable.push(slot)
      return []
    }
    if (this.#settings.order !== 'stop-first') return []
    return !clean.some(mayRun) && this.#mustStay(dirty) ? [] : this.#stop(dirty)
  }

  /** Whether a stop-first update has to leave a running task alone, because its successor would get no node. */
  #mustStay(tasks: readonly Task[]): boolean {
    const old = this.#settings.order === 'stop-first' ? newest(tasks.filter(isRunning)) : undefined
    const obstacle = old && this.#plan.room.claim(old)
    if (obstacle === undefined) return false
    this.#obstacle ??= obstacle
    this.#plan.lookAgainAt(this.#plan.nowMs + ROOM_RETRY_MS)
    return true
  }

  /**
   * Whether the task was created before the user's last change of the service. If such a task has failed, this does not count as an attempt
   * of the current update, even if the spec is the same.
   */
  #isOfEarlierRun(task: Task): boolean {
    return task.specVersion !== this.#plan.service.specVersion
  }

  #stop(tasks: readonly Task[]): readonly Change[] {
    return tasks.flatMap((task) => this.#plan.stop(task, 'shutdown'))
  }

  #start(slot: StandingSlot): void {
    const plan = this.#plan
    const startFirst = this.#plan.startsFirst
    // With start-first, old tasks that do not run are stopped at once. Otherwise each failed attempt would leave another task.
    const stops = this.#stop(startFirst ? slot.standing.filter((task) => !isRunning(task)) : slot.standing)
    // With stop-first, the new task only prepares itself (pulls its image) while the old task stops.
    const waits =
      !startFirst && stops.length > 0 && slot.standing.some((task) => mayRun(task) && !isDown(plan.node(task.nodeId)))
    const predecessor = newest(slot.standing)
    const created = plan.create({
      slot: slot.slot,
      nodeId: slot.nodeId,
      desiredState: waits ? 'ready' : 'running',
      origin: { kind: 'update', updateId: this.#runId, ...(predecessor ? { predecessorId: predecessor.id } : {}) },
    })
    plan.add(created, ...stops)
  }
}

/**
 * Whether a rebalancing created the task and the task is still starting. The updater must not stop such a task, because it will soon
 * replace the slot's running task.
 */
function isMovingIn({ rebalance }: Service, task: Task): boolean {
  return rebalance?.state === 'running' && task.origin?.rebalanceId === rebalance.id && isStarting(task)
}

/**
 * Whether this pass records when the task has settled. A pass can write a task only once, so such a task can be stopped only in the next
 * pass.
 */
function isUnrecorded(task: Task, { tasks }: StandingSlot, runId: string): boolean {
  return (
    task === newest(tasks.filter(({ origin }) => origin?.updateId === runId)) &&
    task.settledAt === undefined &&
    compareTaskStates(task.status.state, 'running') >= 0
  )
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
      plan.lookAgainAt(nowMs + watchMs)
      return
    }
    const endMs = endOfWatch(parseTime(progress.lastSlotDoneAt), watchMs, plan)
    if (endMs > nowMs) {
      plan.lookAgainAt(endMs)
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
  const last = newest(failing.flatMap(({ tasks }) => tasks.filter((task) => FAILURES.has(task.status.state))))
  const old = failing.some(({ standing }) => standing.some(isRunning)) ? ', and the old ones run on' : ''
  return `the new tasks of ${failing.length} of ${slots} slots keep failing${last ? `, the last one ${last.id}` : ''}${old}`
}
