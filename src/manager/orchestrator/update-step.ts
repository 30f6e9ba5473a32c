// One pass of the updater over the slots of a service: which old tasks stop now, and which new ones are created. With stop-first, the
// successors of the next slots are prepared while the current ones start, so that pulling their image adds no time (handover.ts).

import { FAILURES_IN_A_LOOP } from '../../api/convergence/failure-series.ts'
import { isBeforeTurn, serves } from '../../api/convergence/slot-task.ts'
import { closedText } from '../../api/listening.ts'
import type { Task, UpdateProgress } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/service-labels.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import type { Change } from '../store/types.ts'
import { currentUpdateSettings, isRollingBack, type UpdateSettings } from '../tasks/service-settings.ts'
import {
  hasEnded,
  isDown,
  isInvalidNode,
  isLive,
  isRunning,
  isStarting,
  mayRun,
  newest,
  type StandingSlot,
  slotKey,
} from '../tasks/slots.ts'
import { isPaused, progressOf } from '../tasks/update-run.ts'
import { type ClosedTask, closedTask } from './closed-task.ts'
import { awaitsTurn, dismiss, handOver, hasNoNode, preparationOf } from './handover.ts'
import { isMovingIn } from './rebalance-run.ts'
import type { ServicePlan } from './service-plan.ts'
import { hasFailed, holdingTask, isOverdue } from './update-failures.ts'

export interface Obstacle {
  readonly kind: NonNullable<UpdateProgress['waitsFor']>
  readonly text: string
  readonly slot?: string
}

/** Retry interval for an update that waits for resources. It polls, because almost any change in the cluster can free some. */
const ROOM_RETRY_MS = 2_000

export class UpdateStep {
  /** number of slots with an outdated task */
  dirty = 0
  /** slots that could not be updated, because their new tasks have failed for good or keep failing */
  readonly failing: StandingSlot[] = []
  readonly #plan: ServicePlan
  readonly #settings: UpdateSettings
  readonly #runId: string
  readonly #progressDeadlineMs: number | undefined
  /** A new task that has not opened a public port, if there is one. */
  readonly #closed: ClosedTask | undefined
  /** That task, or a new task that is down. As long as there is one, the update stops no task that serves. */
  readonly #holder: Task | undefined
  readonly #startable: StandingSlot[] = []
  /** old tasks whose successor only waits for its turn */
  readonly #prepared: { readonly old: readonly Task[]; readonly successor: Task }[] = []
  readonly #changes: (readonly Change[])[] = []
  /** number of slots that are being updated; limited by `parallelism` */
  #places = 0
  /** number of slots whose successor is prepared beside the old task; limited by `parallelism` too */
  #preparing = 0
  #unsettled = 0
  #slotsWithData: ReadonlySet<number> | undefined
  /** Why a slot keeps its old task: its successor would get no node or no image. Only the first such reason is kept. */
  #lack: Obstacle | undefined

  constructor(plan: ServicePlan, slots: readonly StandingSlot[]) {
    const { service } = plan
    this.#plan = plan
    this.#settings = currentUpdateSettings(service)
    this.#runId = progressOf(service)?.id ?? `v${service.specVersion}`
    this.#progressDeadlineMs = progressDeadlineMs(service.spec.Labels)
    this.#closed = closedTask(plan, slots)
    this.#holder = this.#closed?.task ?? holdingTask(plan, slots)
    for (const slot of slots) this.#look(slot)
  }

  /** Whether all slots are updated and their new tasks have run or failed. */
  get isOver(): boolean {
    return this.#startable.length === 0 && this.#unsettled === 0 && !this.#holder
  }

  /** Why the update waits; undefined if it does not, or if other slots still make progress. */
  get obstacle(): Obstacle | undefined {
    const closed = this.#closed
    if (closed?.isLate) {
      const { task } = closed
      return { kind: 'port', text: `the new task of ${this.#slotName(task)} ${closedText(task)}`, slot: slotKey(task) }
    }
    if (this.#places > 0 || closed) return undefined
    if (this.#holder) return { kind: 'new-task', text: `the new task of ${this.#slotName(this.#holder)} is down` }
    return this.#preparing > 0 ? undefined : this.#lack
  }

  /** Applies the changes that are not limited by the parallelism, such as stopping a second task that an earlier update left in a slot. */
  tidy(): void {
    for (const changes of this.#changes) this.#plan.add(...changes)
  }

  /**
   * Updates as many slots as the parallelism allows. Slots that serve no traffic go first, since they cause no downtime. Slots without a
   * node go last, since they may never get one.
   */
  advance(): void {
    this.tidy()
    const { parallelism } = this.#settings
    const isServed = ({ standing }: StandingSlot): boolean => standing.some(serves)
    const keepsVersion = (task: Task): boolean => task.hasKeptVersion === true && this.#plan.keepsVersion(task)
    const idle = this.#startable.filter((slot) => !isServed(slot) && !slot.standing.some(keepsVersion))
    const unplaced = new Set(idle.filter(({ standing }) => standing.some(hasNoNode)))
    for (const slot of idle) if (!unplaced.has(slot)) this.#startInTurn(slot)
    for (const { old, successor } of this.#prepared) {
      if (this.#places >= parallelism || this.#plan.isFull) break
      if (this.#holder && old.some(serves)) continue
      this.#places++
      this.#preparing = Math.max(0, this.#preparing - 1)
      this.#plan.add(...handOver(this.#plan, old, successor))
    }
    // The slot for which the update waits needs a new task again if its old version had to be restarted.
    const mayGoOn = ({ tasks }: StandingSlot): boolean => !this.#holder || tasks.includes(this.#holder)
    if (this.#lack?.kind !== 'image')
      for (const slot of this.#startable.filter(isServed).filter(mayGoOn)) this.#startInTurn(slot)
    for (const slot of unplaced) if (this.#places + this.#preparing < parallelism) this.#startInTurn(slot)
  }

  #slotName({ serviceName, slot, nodeId }: Task): string {
    return `${serviceName}.${slot > 0 ? slot : this.#plan.node(nodeId)?.description.Hostname || nodeId}`
  }

  #look(slot: StandingSlot): void {
    const dirty = slot.standing.filter((task) => this.#plan.isDirty(task))
    const migrates = slot.live.some((task) => this.#plan.isOutdatedMigration(task))
    if (dirty.length > 0 || migrates) this.dirty++
    if (slot.busy || migrates) {
      this.#places++
      if (slot.live.some(isBeforeTurn)) this.#preparing++
      this.#unsettled++
      return
    }
    const clean = slot.standing.filter((task) => !dirty.includes(task))
    const made = newest(slot.tasks.filter((task) => task.origin?.updateId === this.#runId))
    const settled = made ? this.#follow(slot, made) : []
    // A slot also counts against the parallelism if a drain or an earlier update has stopped its old task and the successor is still
    // starting, because the slot is down meanwhile. The update is not complete until then.
    const isTakingOver = (task: Task): boolean =>
      (task.turnAt !== undefined || task.origin?.kind === 'update') &&
      !isBeforeTurn(task) &&
      isStarting(task) &&
      !hasNoNode(task)
    if (clean.some((task) => task !== made && isTakingOver(task))) {
      this.#places++
      if (this.#settings.failureAction !== 'continue') this.#unsettled++
    }
    // A pass writes each task only once, so a task whose `settledAt` is written now can be stopped only in the next pass.
    const unrecorded = settled.length > 0 ? made : undefined
    this.#changes.push([...settled, ...this.#replaced(slot, dirty, clean, unrecorded)])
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
    if (!next || (next.failures ?? 0) >= FAILURES_IN_A_LOOP) return 'failing'
    return isOverdue(this.#plan, next, this.#progressDeadlineMs) ? 'failing' : 'awaited'
  }

  /**
   * Whether the slot may stay without a running task: its tasks have completed, or they have ended and this update has
   * created no task there.
   */
  #rests({ standing, tasks }: StandingSlot): boolean {
    if (standing.every((task) => task.status.state === 'complete')) return true
    return standing.every(hasEnded) && !tasks.some((task) => task.origin?.updateId === this.#runId)
  }

  /**
   * Records when a task that this update created has settled, that is, when it runs or has ended. The slot still counts
   * as being updated until the update delay has passed since then.
   */
  #follow(slot: StandingSlot, made: Task): readonly Change[] {
    const { nowMs } = this.#plan
    if (compareTaskStates(made.status.state, 'running') < 0) {
      // With the failure action `continue`, the update no longer waits for a task that does not run at the progress
      // deadline.
      const abandoned =
        this.#settings.failureAction === 'continue' && isOverdue(this.#plan, made, this.#progressDeadlineMs)
      if (!isLive(made) || abandoned || awaitsTurn(slot, made)) return []
      if (!this.#wasMissing(slot, made)) this.#places++
      this.#unsettled++
      return []
    }
    const settledMs = made.settledAt === undefined ? nowMs : parseTime(made.settledAt)
    const freeMs = endOfWait(settledMs, this.#settings.delayMs, nowMs)
    if (freeMs > nowMs) {
      this.#places++
      this.#plan.requeueAt(freeMs)
    }
    return made.settledAt === undefined ? [this.#plan.update(made, { settledAt: formatTime(nowMs) })] : []
  }

  /**
   * Whether the new task has no node, in a slot where nothing ran when the update reached it. Such a slot takes no turn, because it may
   * never get a node. A slot with volume data does: the others may need it.
   */
  #wasMissing(slot: StandingSlot, made: Task): boolean {
    const replacesNothing = made.origin?.kind === 'update' && !made.followsPredecessor && !slot.live.some(isRunning)
    if (!this.#plan.preparesFirst || !replacesNothing || !hasNoNode(made)) return false
    this.#slotsWithData ??= new Set(this.#plan.slotsWithData())
    return !this.#slotsWithData.has(slot.slot)
  }

  /** Returns the changes that stop surplus tasks in a slot with several tasks or an outdated task. Also queues the slot for its update. */
  #replaced(
    slot: StandingSlot,
    dirty: readonly Task[],
    clean: readonly Task[],
    unrecorded: Task | undefined,
  ): readonly Change[] {
    const plan = this.#plan
    const dismissed = (tasks: readonly Task[]) =>
      tasks.flatMap((task) => (task === unrecorded ? [] : dismiss(plan, task)))
    if (dirty.length === 0 && slot.standing.length <= 1) return []
    if (clean.length === 0) return dismissed(this.#outdated(slot, dirty))
    // If the new task has lost its node or the node is drained, the restart supervisor first replaces the new task.
    if (clean.some((task) => task.nodeId !== '' && isInvalidNode(plan.node(task.nodeId)))) return []
    // While the update is paused, the new version does not replace a task that works. But a task that must leave its node needs its
    // successor: the restart supervisor would create the next one at once.
    const mayStay = (task: Task): boolean => serves(task) && !plan.hasLostNode(task)
    if (isPaused(plan.service.updateStatus?.State) && dirty.some(mayStay)) return dismissed(clean)
    const runs = newest(clean.filter(isRunning))
    if (runs) {
      const stays = (task: Task): boolean =>
        isMovingIn(plan.service, task) || (dirty.includes(task) && serves(task) && (!serves(runs) || !!this.#holder))
      if (!serves(runs) && dirty.some(serves)) this.#places++
      return dismissed(slot.standing.filter((task) => task !== runs && !stays(task)))
    }
    const next = newest(clean)!
    if (next.failures && this.#isOfEarlierRun(next)) {
      this.#startable.push(slot)
      return []
    }
    if (!next.followsPredecessor && this.#settings.order !== 'stop-first') return []
    if (plan.preparesFirst && dirty.some(isRunning)) {
      // A task created for start-first cannot use the old task's resources, so it could be prepared only after the old task has stopped.
      if (!next.followsPredecessor && hasNoNode(next)) return dismissed([next])
      this.#prepare(dirty, next)
      return []
    }
    return !clean.some(mayRun) && this.#mustStay(dirty) ? [] : dismissed(dirty)
  }

  /** Returns the superfluous tasks of a slot that has only outdated ones. If there are none, the slot may get its new task. */
  #outdated(slot: StandingSlot, dirty: readonly Task[]): readonly Task[] {
    // An interrupted update can leave several outdated tasks in the same slot. Only the newest that runs is kept, because it may
    // take long until this update replaces it, for example if the update is paused.
    const kept = newest(dirty.filter(isRunning))
    const superfluous = dirty.filter((task) => task !== kept && (isRunning(task) || awaitsTurn(slot, task)))
    if (superfluous.length > 0) {
      this.#unsettled++
      return superfluous
    }
    // If the newest task has failed during this update, the update makes no second attempt, and an old task that still runs is kept.
    // If the newest task has completed, the old task is stopped.
    const tried = newest(slot.tasks)
    const isTried = tried && hasFailed(tried) && !this.#isOfEarlierRun(tried)
    if (!isTried) this.#startable.push(slot)
    return isTried && tried.status.state === 'complete' ? dirty : []
  }

  /** Checks how far a stop-first successor is prepared while its old task still runs, and queues the handover if it is ready. */
  #prepare(old: readonly Task[], successor: Task): void {
    const plan = this.#plan
    const stage = preparationOf(plan, successor)
    if (hasEnded(successor) || (stage === 'no-node' && this.#mustStay(old))) return
    const image = stage === 'no-image' ? plan.imageFor(successor) : undefined
    if (typeof image === 'object') {
      this.#lack ??= { kind: 'image', text: image.failed }
      return
    }
    if (stage === 'preparing' && isOverdue(plan, successor, this.#progressDeadlineMs)) return
    this.#preparing++
    // If the successor has no node, stop the old task anyway after a short wait. Another waiting task may hold the resources that the
    // successor needs, as when two services swap nodes.
    const givesWayMs = endOfWait(parseTime(successor.meta.updatedAt), ROOM_RETRY_MS, plan.nowMs)
    if (stage === 'no-node' && givesWayMs > plan.nowMs) plan.requeueAt(givesWayMs)
    else if (stage !== 'preparing') this.#prepared.push({ old, successor })
  }

  /** Whether a stop-first update has to leave a running task alone, because its successor would get no node. */
  #mustStay(tasks: readonly Task[]): boolean {
    const old = this.#settings.order === 'stop-first' ? newest(tasks.filter(isRunning)) : undefined
    const obstacle = old && this.#plan.room.claim(old)
    if (obstacle === undefined) return false
    this.#lack ??= { kind: 'node', text: obstacle }
    this.#plan.requeueAt(this.#plan.nowMs + ROOM_RETRY_MS)
    return true
  }

  /**
   * Whether the task was created before the user's last change of the service. If such a task has failed, this does not count as an attempt
   * of the current update, even if the spec is the same.
   */
  #isOfEarlierRun(task: Task): boolean {
    return task.specVersion !== this.#plan.service.specVersion
  }

  #startInTurn(slot: StandingSlot): void {
    const plan = this.#plan
    const followsPredecessor = plan.preparesFirst && !plan.startsFirst && slot.standing.some(isRunning)
    const taken = followsPredecessor ? this.#preparing : this.#places
    if (taken >= this.#settings.parallelism || plan.isFull) return
    // The first slot without a place gets its successor all the same, which stays pending: a client that reads only the task list would
    // otherwise take the old tasks for the end of the update.
    const showsLack = followsPredecessor && !this.#lack
    if (this.#mustStay(slot.standing)) {
      if (!showsLack) return
    } else if (followsPredecessor) this.#preparing++
    else this.#places++
    this.#unsettled++
    // Old tasks that do not run are stopped at once. Otherwise each failed attempt would leave another task.
    const runsOn = followsPredecessor || plan.startsFirst ? slot.standing.filter(isRunning) : []
    const stops = slot.standing.filter((task) => !runsOn.includes(task)).flatMap((task) => dismiss(plan, task))
    const mayStillRun = (task: Task): boolean => mayRun(task) && !isDown(plan.node(task.nodeId))
    const waits = followsPredecessor || (!plan.startsFirst && stops.length > 0 && slot.standing.some(mayStillRun))
    const predecessor = newest(runsOn) ?? newest(slot.standing)
    const created = plan.create({
      slot: slot.slot,
      nodeId: slot.nodeId,
      desiredState: waits ? 'ready' : 'running',
      followsPredecessor,
      origin: { kind: 'update', updateId: this.#runId, ...(predecessor ? { predecessorId: predecessor.id } : {}) },
    })
    plan.add(created, ...stops)
  }
}
