// Decides when the tasks of a service are replaced on purpose, for all reasons together. It first gives each slot a phase (slot-phase.ts),
// and then spends one budget (budget.ts) on them: first on replicas that do not serve, then on moves, then on the update.

import { serves } from '../../api/convergence/slot-task.ts'
import { closedText } from '../../api/listening.ts'
import type { Leaving, Task, UpdateProgress } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { endOfWait } from '../loop/waits.ts'
import type { Change } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { goOnCommand } from '../tasks/leaving.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { hasEnded, isRunning, mayRun, newest, type StandingSlot, slotKey, slotsOf } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import { Budget } from './budget.ts'
import { type ClosedTask, closedTask } from './closed-task.ts'
import { dismiss, handOver, hasNoNode, isPrepared, preparationOf } from './handover.ts'
import { MoveDeadline } from './move-deadline.ts'
import type { Reason } from './reasons.ts'
import { startWhenDue } from './restart-supervisor.ts'
import type { ServicePlan } from './service-plan.ts'
import { type Phase, type PhasedSlot, withPhase } from './slot-phase.ts'
import { isUrgent, type Order, obeysRestartPolicy, orderOf, successorOf } from './successor.ts'
import { hasFailed, holdingTask, isOverdue } from './update-failures.ts'
import { noteSettled } from './update-outcome.ts'

export interface Obstacle {
  readonly kind: NonNullable<UpdateProgress['waitsFor']>
  readonly text: string
  readonly slot?: string
}

export interface Reconciled {
  readonly slots: readonly PhasedSlot[]
  /** True if a new task is down or closed, so that the update stops no task that serves. */
  readonly isHeld: boolean
  /** Why the update waits; undefined if it does not, or if other slots still make progress. */
  readonly obstacle: Obstacle | undefined
}

/** A slot whose task should leave. */
type Replacement = Extract<Phase, { readonly reason: Reason }> & { readonly slot: PhasedSlot }

/** Almost any change in the cluster can end a wait for room or for a turn, and most changes wake no service. */
const ROOM_RETRY_MS = 2_000
const TURN_RETRY_MS = 1_000

export function reconcileSlots(plan: ServicePlan, slots: readonly StandingSlot[]): Reconciled {
  return new Reconciler(plan, slots).run()
}

class Reconciler {
  readonly #plan: ServicePlan
  readonly #closed: ClosedTask | undefined
  readonly #holder: Task | undefined
  readonly #slots: readonly PhasedSlot[]
  readonly #budget: Budget
  /** The update's successors that are prepared ahead. The parallelism limits them too, so that a bad image is pulled only that often. */
  #ahead = 0
  /** Why a slot keeps its old task: its successor would get no node or no image. Only the first such reason is kept. */
  #lack: Obstacle | undefined

  constructor(plan: ServicePlan, slots: readonly StandingSlot[]) {
    this.#plan = plan
    this.#closed = closedTask(plan, slots)
    this.#holder = this.#closed?.task ?? holdingTask(plan, slots)
    this.#slots = slots.map((slot) => withPhase(plan, slot, this.#holder))
    this.#budget = new Budget(plan, this.#slots)
  }

  run(): Reconciled {
    const plan = this.#plan
    const [moves, updates]: [Replacement[], Replacement[]] = [[], []]
    for (const slot of this.#slots) {
      const { phase } = slot
      if (phase.kind === 'busy' || plan.isFull) continue
      this.#tend(slot, phase)
      const isFree = !plan.writes(phase.task) && !slot.surplus.some((task) => !plan.stops(task))
      if ('reason' in phase && isFree) (phase.reason.kind === 'update' ? updates : moves).push({ ...phase, slot })
    }
    const due = isPaused(plan.service.updateStatus?.State) ? [] : updates
    const { failed, idle, served, unplaced } = byUrgency(plan, due)
    const prepared = due.filter((one) => this.#isPreparedAhead(one))
    for (const one of failed) this.#update(one, true)
    this.#move(moves)
    for (const one of idle) this.#update(one, false)
    for (const one of prepared) if (!this.#isHeld(one) && this.#hasTurn(one)) this.#stop(one)
    // The slot for which the update waits needs a new task again if its old version had to be restarted.
    const mayGoOn = ({ slot }: Replacement): boolean => !this.#holder || slot.tasks.includes(this.#holder)
    if (this.#lack?.kind !== 'image') for (const one of served.filter(mayGoOn)) this.#update(one, false)
    for (const one of unplaced) if (this.#hasTurn(one, this.#ahead)) this.#update(one, false)
    return { slots: this.#slots, isHeld: this.#holder !== undefined, obstacle: this.#obstacle(due) }
  }

  /** Does what needs no turn. */
  #tend(slot: PhasedSlot, phase: Exclude<Phase, { readonly kind: 'busy' }>): void {
    const plan = this.#plan
    noteSettled(plan, slot)
    for (const task of slot.surplus) if (!plan.writes(task)) plan.add(...dismiss(plan, task))
    // After a restore of the managers, even a running task may not have been told to start.
    const next = phase.kind === 'overlapping' ? phase.successor : 'reason' in phase ? undefined : phase.task
    if (next?.desiredState === 'ready' && !hasEnded(next) && slot.surplus.length === 0) startWhenDue(plan, slot, next)
    const isWithdrawn = isRunning(phase.task) && (!('reason' in phase) || phase.reason.kind === 'update')
    if (phase.task.leaving && isWithdrawn && !plan.writes(phase.task)) plan.add(plan.withoutLeaving(phase.task))
  }

  #move(all: readonly Replacement[]): void {
    if (all.length === 0) return
    const plan = this.#plan
    plan.requeueAt(plan.nowMs + TURN_RETRY_MS)
    const deadline = new MoveDeadline(plan, this.#slots)
    // Services that share volumes must choose the same move.
    const sinceOf = ({ task }: Replacement): string => task.leaving?.since ?? formatTime(plan.nowMs)
    const moves = all.toSorted(
      (a, b) => Number(serves(a.task)) - Number(serves(b.task)) || compareText(sinceOf(a), sinceOf(b)),
    )
    const mayGainNode = deadline.mayGainNode()
    // A replica that fits on no other node must still stop, but only after the replicas that can move.
    const areLast =
      !mayGainNode &&
      moves.every(
        (one) =>
          one.kind !== 'due' &&
          this.#fitsNowhere(one) &&
          this.#hasTurn(one) &&
          deadline.hasSearched(this.#leaving(one), one.successor),
      )
    for (const one of moves) {
      if (plan.isFull) return
      const { task, reason, slot } = one
      const isForced = areLast || isUrgent(reason) || !isRunning(task)
      if (one.kind === 'due' && obeysRestartPolicy(reason) && !shouldRestart(plan.service, task, slot.tasks))
        plan.add(...plan.stop(task, 'shutdown'))
      else if (isForced || (reason.kind !== 'rebalance' && deadline.isOver(this.#leaving(one).since))) this.#stop(one)
      else this.#moveInTurn(one, mayGainNode)
    }
  }

  #moveInTurn(one: Replacement, mayGainNode: boolean): void {
    const plan = this.#plan
    const { task, reason, slot } = one
    const order = orderOf(plan, reason)
    // The user has limited a rebalancing with --at-once, and with start-first it costs no replica.
    const isFree = !serves(task) || (reason.kind === 'rebalance' && order === 'start-first')
    const mayGo = (): boolean => isFree || (this.#hasTurn(one) && this.#haveTurn(one) && !this.#isHeld(one))
    // All successors are prepared at once, so that their nodes pull in parallel.
    if (one.kind === 'due' && (order === 'prepare-first' || (order === 'start-first' && mayGo()))) {
      if (order === 'start-first') this.#budget.take(slot)
      plan.add(successorOf(plan, slot, task, reason, order), this.#noted(one, 'successor') ?? unchanged(task))
      return
    }
    const awaitsNothing = (next: Task): boolean =>
      order === 'stop-first' || (isPrepared(plan, next) && !(mayGainNode && hasNoNode(next)))
    const isReady = one.kind === 'due' || (one.kind === 'preparing' && awaitsNothing(one.successor))
    if (isReady && mayGo()) this.#stop(one)
    else {
      const note = this.#noted(one, isReady ? 'turn' : this.#fitsNowhere(one) ? 'node' : 'successor')
      if (note) plan.add(note)
    }
  }

  #fitsNowhere(one: Replacement): boolean {
    if (one.kind === 'due' || one.reason.kind === 'rebalance' || one.reason.kind === 'volume') return false
    return preparationOf(this.#plan, one.successor) === 'no-node'
  }

  /** The tasks of one move of volumes stop together, so the first one waits until the others' services have a turn too. */
  #haveTurn({ task, reason }: Replacement): boolean {
    return this.#plan.partnersOf(task).every(([other, partner]) => {
      const slots = slotsOf(other.storedTasks(), false)
        .filter(({ live }) => live.length > 0)
        .map((slot) => withPhase(other, { ...slot, standing: slot.live, busy: false }, undefined))
      const own = slots.find(({ live }) => live.includes(partner))
      return !own || !serves(partner) || new Budget(other, slots).hasTurn(own, reason)
    })
  }

  #leaving({ task, reason }: Replacement): Leaving {
    if (reason.kind === 'update') throw new Error('an update leaves no note on its tasks')
    const drainedAt = reason.kind === 'drain' ? this.#plan.node(task.nodeId)?.drainedAt : undefined
    const since = task.leaving?.kind === reason.kind ? task.leaving.since : (drainedAt ?? formatTime(this.#plan.nowMs))
    return { ...reason, since }
  }

  /** Tells users, and a later pass, what the task waits for. undefined if it says so already. */
  #noted(one: Replacement, waitsFor: NonNullable<Leaving['waitsFor']>): Change | undefined {
    const { task, reason } = one
    if (task.leaving?.kind === reason.kind && task.leaving.waitsFor === waitsFor) return undefined
    return this.#plan.update(task, { leaving: { ...this.#leaving(one), waitsFor } })
  }

  /** Stops the old task, and creates its successor if it has none yet. */
  #stop(one: Replacement): void {
    const plan = this.#plan
    const { task, reason, slot } = one
    if (plan.isFull) return
    this.#budget.take(slot)
    if (reason.kind === 'update' && one.kind === 'preparing') this.#ahead = Math.max(0, this.#ahead - 1)
    const isMove = reason.kind !== 'update' && isRunning(task)
    const old = isMove
      ? { ...task, leaving: { ...this.#leaving(one), ...(reason.kind === 'volume' && { isUrgent: true as const }) } }
      : task
    const checks = reason.kind === 'volume' ? plan.moveChecks(reason.moveId) : []
    if (one.kind !== 'due') {
      plan.add(
        ...checks,
        ...(plan.writes(one.successor) ? plan.stop(old, 'shutdown') : handOver(plan, [old], one.successor)),
      )
      return
    }
    const stop = reason.kind === 'release' ? [plan.withoutLeaving(task)] : dismiss(plan, old)
    plan.add(...checks, successorOf(plan, slot, task, reason, 'stop-first'), ...stop)
  }

  #hasTurn({ slot, reason }: Replacement, reserved = 0): boolean {
    return this.#budget.hasTurn(slot, reason, reserved)
  }

  /** Whether a task that serves would give way to a version that is in doubt. */
  #isHeld({ task, reason }: Replacement): boolean {
    const getsNewVersion = reason.kind === 'update' || this.#plan.changesVersion(task)
    return this.#holder !== undefined && serves(task) && getsNewVersion
  }

  /** Gives a slot that is due the update's new task. */
  #update(one: Replacement, isFree: boolean): void {
    const plan = this.#plan
    const { task, reason, slot } = one
    const order: Order = isRunning(task) ? orderOf(plan, reason) : 'stop-first'
    const isAhead = order === 'prepare-first'
    if (plan.isFull || !(isFree || (isAhead ? this.#ahead < this.#budget.parallelism : this.#hasTurn(one)))) return
    // The first slot without a place gets its successor all the same, which stays pending: a client that reads only the task list would
    // otherwise take the old tasks for the end of the update.
    const showsLack = isAhead && !this.#lack
    if (this.#mustStay(task)) {
      if (!showsLack) return
    } else if (isAhead) this.#ahead++
    else this.#budget.take(slot)
    if (order === 'stop-first') this.#stop(one)
    else plan.add(successorOf(plan, slot, task, reason, order))
  }

  /** Whether the update's successor only waits for its turn. Also counts it among those that are ahead. */
  #isPreparedAhead(one: Replacement): boolean {
    if (one.kind !== 'preparing') return false
    const plan = this.#plan
    const { task, successor } = one
    const stage = preparationOf(plan, successor)
    if (hasEnded(successor) || (stage === 'no-node' && this.#mustStay(task))) return false
    const image = stage === 'no-image' ? plan.imageFor(successor) : undefined
    if (typeof image === 'object') {
      this.#lack ??= { kind: 'image', text: image.failed }
      return false
    }
    if (stage === 'preparing' && isOverdue(plan, successor)) return false
    this.#ahead++
    if (stage !== 'no-node') return stage !== 'preparing'
    // The old task stops anyway after a short wait. Another waiting task may hold the resources that the successor needs, as when two
    // services swap nodes.
    const givesWayMs = endOfWait(parseTime(successor.meta.updatedAt), ROOM_RETRY_MS, plan.nowMs)
    if (givesWayMs > plan.nowMs) plan.requeueAt(givesWayMs)
    return givesWayMs <= plan.nowMs
  }

  /** Whether a stop-first update has to leave a running task alone, because its successor would get no node. */
  #mustStay(task: Task): boolean {
    const plan = this.#plan
    const obstacle = plan.settings.order === 'stop-first' && isRunning(task) ? plan.room.claim(task) : undefined
    if (obstacle === undefined) return false
    this.#lack ??= { kind: 'node', text: obstacle }
    plan.requeueAt(plan.nowMs + ROOM_RETRY_MS)
    return true
  }

  #obstacle(due: readonly Replacement[]): Obstacle | undefined {
    const [plan, closed] = [this.#plan, this.#closed]
    if (closed?.isLate) {
      const { task } = closed
      return { kind: 'port', text: `the new task of ${plan.slotName(task)} ${closedText(task)}`, slot: slotKey(task) }
    }
    const { members } = this.#budget
    if (members.length > 0 && due.length > 0) plan.requeueAt(plan.nowMs + TURN_RETRY_MS)
    if (this.#budget.isInUse || closed) return undefined
    const member = members.flatMap(({ live }) => newest(live) ?? []).find((task) => !mayRun(task))
    if (member && due.some((one) => serves(one.task) && !this.#hasTurn(one))) {
      const command = goOnCommand(plan.service, members.length + 1)
      const text = `${plan.slotName(member)} has data of its own and is down, so the other replicas keep running; \`${command}\` goes on without it`
      return { kind: plan.namesMissingReplica ? 'replica' : 'node', text }
    }
    if (this.#holder) return { kind: 'new-task', text: `the new task of ${plan.slotName(this.#holder)} is down` }
    return this.#ahead > 0 ? undefined : this.#lack
  }
}

/**
 * Sorts the slots that are due for an update. Failed replicas need no turn, so that a fix gets through. Those without a node come last,
 * because they may never get one, unless they have data: the others then wait for them.
 */
function byUrgency(
  plan: ServicePlan,
  all: readonly Replacement[],
): Readonly<Record<'failed' | 'idle' | 'served' | 'unplaced', readonly Replacement[]>> {
  const groups = {
    failed: [] as Replacement[],
    idle: [] as Replacement[],
    served: [] as Replacement[],
    unplaced: [] as Replacement[],
  }
  for (const one of all) if (one.kind === 'due') groups[groupOf(plan, one.task)].push(one)
  return groups
}

function groupOf(plan: ServicePlan, task: Task): 'failed' | 'idle' | 'served' | 'unplaced' {
  if (serves(task)) return 'served'
  if (hasNoNode(task)) return plan.dataOf(task).length > 0 ? 'failed' : 'unplaced'
  return task.failures || (hasFailed(task) && task.status.state !== 'complete') ? 'failed' : 'idle'
}
