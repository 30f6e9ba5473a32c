// Replaces the tasks that have another reason than an update. They wait for their successor and their turn, but not for ever.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Leaving, MoveReason, Task } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { Change } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isRunning, slotsOf } from '../tasks/slots.ts'
import { Budget } from './budget.ts'
import { hasNoNode, isPrepared, preparationOf } from './handover.ts'
import { MoveDeadline } from './move-deadline.ts'
import type { ServicePlan } from './service-plan.ts'
import { type PhasedSlot, withPhase } from './slot-phase.ts'
import { isUrgent, obeysRestartPolicy, orderOf } from './successor.ts'
import { type Replacement, TURN_RETRY_MS, type Turns } from './turns.ts'

export type Move = Replacement<MoveReason>

export function advanceMoves(turns: Turns, slots: readonly PhasedSlot[], all: readonly Move[]): void {
  const { plan } = turns
  if (all.length === 0) return
  plan.requeueAt(plan.nowMs + TURN_RETRY_MS)
  const deadline = new MoveDeadline(plan, slots)
  const sinceOf = (move: Move): string => leavingOf(plan, move).since
  // The oldest reason goes first, so that services that share volumes choose the same move.
  const moves = all.toSorted(
    (a, b) => Number(serves(a.task)) - Number(serves(b.task)) || compareText(sinceOf(a), sinceOf(b)),
  )
  const mayGainNode = deadline.mayGainNode()
  const isStranded = (move: Move): boolean =>
    move.kind !== 'due' && fitsNowhere(plan, move) && deadline.hasSearched(leavingOf(plan, move), move.successor)
  // A replica that fits on no other node must still stop, but only after the replicas that can move.
  const areLast =
    !mayGainNode && moves.every((move) => isStranded(move) && turns.hasTurn(move)) && !deadline.mayRegainRoom()
  for (const move of moves) {
    if (plan.isFull) return
    const { task, reason, slot } = move
    const isOverdue = reason.kind !== 'rebalance' && deadline.isOver(sinceOf(move))
    if (move.kind === 'due' && obeysRestartPolicy(reason) && !shouldRestart(plan.service, task, slot.tasks))
      plan.add(...plan.stop(task, 'shutdown'))
    else if (areLast || isOverdue || isUrgent(reason) || !isRunning(task)) stop(turns, move)
    else moveInTurn(turns, move, mayGainNode)
  }
}

function moveInTurn(turns: Turns, move: Move, mayGainNode: boolean): void {
  const { plan } = turns
  const { task, reason } = move
  const order = orderOf(plan, reason)
  // The user has limited a rebalancing with --at-once, and with start-first it costs no replica.
  const isFree = !serves(task) || (reason.kind === 'rebalance' && order === 'start-first')
  const mayGo = (): boolean => isFree || (turns.hasTurn(move) && !turns.isHeld(move) && havePartnersTurn(plan, move))
  // All successors are prepared at once, so that their nodes pull in parallel.
  if (move.kind === 'due' && (order === 'prepare-first' || (order === 'start-first' && mayGo()))) {
    turns.precede(move, order, noted(plan, move, 'successor') ?? unchanged(task))
    return
  }
  const awaitsNothing = (next: Task): boolean =>
    order === 'stop-first' || (isPrepared(plan, next) && !(mayGainNode && hasNoNode(next)))
  const isReady = move.kind === 'due' || (move.kind === 'preparing' && awaitsNothing(move.successor))
  if (isReady && mayGo()) {
    stop(turns, move)
    return
  }
  const note = noted(plan, move, isReady ? 'turn' : fitsNowhere(plan, move) ? 'node' : 'successor')
  if (note) plan.add(note)
}

function stop(turns: Turns, move: Move): void {
  const leaving = leavingOf(turns.plan, move)
  if (leaving.kind !== 'volume') turns.stop(move, leaving)
  // The other tasks of the same volumes must follow at once.
  else turns.stop(move, isRunning(move.task) ? { ...leaving, isUrgent: true } : undefined)
}

function fitsNowhere(plan: ServicePlan, move: Move): boolean {
  if (move.kind === 'due' || move.reason.kind === 'rebalance' || move.reason.kind === 'volume') return false
  return preparationOf(plan, move.successor) === 'no-node'
}

/** The tasks of one move of volumes stop together, so the first one waits until the others' services have a turn too. */
function havePartnersTurn(plan: ServicePlan, { task, reason }: Move): boolean {
  return plan.partnersOf(task).every(([other, partner]) => {
    const slots = slotsOf(other.storedTasks(), false)
      .filter(({ live }) => live.length > 0)
      .map((slot) => withPhase(other, { ...slot, standing: slot.live, busy: false }, undefined))
    const own = slots.find(({ live }) => live.includes(partner))
    return !own || !serves(partner) || new Budget(other, slots).hasTurn(own, reason)
  })
}

function leavingOf(plan: ServicePlan, move: Move): Leaving {
  const { nodeId, leaving } = move.task
  const reason: MoveReason = move.reason
  const drainedAt = reason.kind === 'drain' ? plan.node(nodeId)?.drainedAt : undefined
  return { ...reason, since: leaving?.kind === reason.kind ? leaving.since : (drainedAt ?? formatTime(plan.nowMs)) }
}

/** Tells users, and a later pass, what the task waits for. undefined if it says so already. */
function noted(plan: ServicePlan, move: Move, waitsFor: NonNullable<Leaving['waitsFor']>): Change | undefined {
  const { task, reason } = move
  if (task.leaving?.kind === reason.kind && task.leaving.waitsFor === waitsFor) return undefined
  return plan.update(task, { leaving: { ...leavingOf(plan, move), waitsFor } })
}
