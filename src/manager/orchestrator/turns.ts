// What moves and updates share in one pass: the budget, and the only two ways to begin a replacement.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Leaving, Task } from '../../api/objects.ts'
import type { Change } from '../store/types.ts'
import { Budget } from './budget.ts'
import { dismiss, handOver } from './handover.ts'
import type { Reason } from './reasons.ts'
import type { ServicePlan } from './service-plan.ts'
import type { Phase, PhasedSlot } from './slot-phase.ts'
import { type Order, successorOf } from './successor.ts'

/** A slot whose task should leave. */
export type Replacement<R extends Reason = Reason> = Extract<Phase, { readonly reason: Reason }> & {
  readonly reason: R
  readonly slot: PhasedSlot
}

/** Almost any change in the cluster can end a wait for a turn, and most changes wake no service. */
export const TURN_RETRY_MS = 1_000

export class Turns {
  readonly plan: ServicePlan
  readonly budget: Budget
  /** a new task that is down or closed, and so puts the update's version in doubt */
  readonly holder: Task | undefined

  constructor(plan: ServicePlan, slots: readonly PhasedSlot[], holder: Task | undefined) {
    this.plan = plan
    this.budget = new Budget(plan, slots)
    this.holder = holder
  }

  hasTurn({ slot, reason }: Replacement, reserved = 0): boolean {
    return this.budget.hasTurn(slot, reason, reserved)
  }

  /** Whether a task that serves would give way to a version that is in doubt. */
  isHeld({ task, reason }: Replacement): boolean {
    return this.holder !== undefined && serves(task) && (reason.kind === 'update' || this.plan.changesVersion(task))
  }

  /** Creates the successor while the old task runs on. */
  precede(
    { slot, task, reason }: Replacement,
    order: Exclude<Order, 'stop-first'>,
    ...together: readonly Change[]
  ): void {
    if (order === 'start-first') this.budget.take(slot)
    this.plan.add(successorOf(this.plan, slot, task, reason, order), ...together)
  }

  /**
   * Stops the old task, and creates its successor if it has none yet.
   * @param leaving what the old task says from now on
   */
  stop(one: Replacement, leaving?: Leaving): void {
    const { plan } = this
    const { task, reason, slot } = one
    if (plan.isFull) return
    this.budget.take(slot)
    const old = leaving ? { ...task, leaving } : task
    const checks = reason.kind === 'volume' ? plan.moveChecks(reason.moveId) : []
    if (one.kind === 'due') {
      const stop = reason.kind === 'release' ? [plan.withoutLeaving(task)] : dismiss(plan, old)
      plan.add(...checks, successorOf(plan, slot, task, reason, 'stop-first'), ...stop)
    } else if (plan.writes(one.successor)) plan.add(...checks, ...plan.stop(old, 'shutdown'))
    else plan.add(...checks, ...handOver(plan, [old], one.successor))
  }
}
