// Decides when the tasks of a service are replaced on purpose, for all reasons together. It first gives each slot a phase (slot-phase.ts),
// and then spends one budget (budget.ts) on them: first on replicas that have failed, then on moves, then on the update.

import { hasEnded, isRunning, type StandingSlot } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import { closedTask, lateListener, type Obstacle } from './closed-task.ts'
import { dismiss } from './handover.ts'
import { advanceMoves, type Move } from './move-turns.ts'
import { startWhenDue } from './restart-supervisor.ts'
import type { ServicePlan } from './service-plan.ts'
import { type Phase, type PhasedSlot, withPhase } from './slot-phase.ts'
import { type Replacement, Turns } from './turns.ts'
import { holdingTask } from './update-failures.ts'
import { noteSettled } from './update-outcome.ts'
import { UpdateTurns } from './update-turns.ts'

export interface Reconciled {
  readonly slots: readonly PhasedSlot[]
  /** True if a new task is down or closed, so that the update stops no task that serves. */
  readonly isHeld: boolean
  readonly obstacle: Obstacle | undefined
}

export function reconcileSlots(plan: ServicePlan, standing: readonly StandingSlot[]): Reconciled {
  const closed = closedTask(plan, standing)
  const holder = closed?.task ?? holdingTask(plan, standing)
  const slots = standing.map((slot) => withPhase(plan, slot, holder))
  const turns = new Turns(plan, slots, holder)
  const moves: Move[] = []
  const outdated: Replacement[] = []
  for (const slot of slots) {
    const { phase } = slot
    if (phase.kind === 'busy' || plan.isFull) continue
    tend(plan, slot, phase)
    // A pass writes each task once, so the slot may have to wait for the next one.
    if (!('reason' in phase) || plan.writes(phase.task) || !slot.surplus.every((task) => plan.stops(task))) continue
    const { reason } = phase
    if (reason.kind !== 'update') moves.push({ ...phase, reason, slot })
    else if (!isPaused(plan.service.updateStatus?.State)) outdated.push({ ...phase, slot })
  }
  const update = new UpdateTurns(turns, outdated)
  update.replaceWithoutTurn()
  advanceMoves(turns, slots, moves)
  update.replaceOthers()
  return { slots, isHeld: holder !== undefined, obstacle: update.obstacle(closed) ?? lateListener(plan, slots) }
}

/** Does what needs no turn. */
function tend(plan: ServicePlan, slot: PhasedSlot, phase: Exclude<Phase, { readonly kind: 'busy' }>): void {
  noteSettled(plan, slot)
  for (const task of slot.surplus) if (!plan.writes(task)) plan.add(...dismiss(plan, task))
  // After a restore of the managers, even a running task may not have been told to start.
  const next = phase.kind === 'overlapping' ? phase.successor : 'reason' in phase ? undefined : phase.task
  if (next?.desiredState === 'ready' && !hasEnded(next) && slot.surplus.length === 0 && !plan.writes(next))
    startWhenDue(plan, slot, next)
  const isWithdrawn = isRunning(phase.task) && (!('reason' in phase) || phase.reason.kind === 'update')
  if (phase.task.leaving && isWithdrawn && !plan.writes(phase.task)) plan.add(plan.withoutLeaving(phase.task))
}
