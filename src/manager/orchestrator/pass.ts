// What the rules ask about a slot whose answer depends on the other slots, and on the turns that this pass has granted so far.

import type { Task } from '../../api/objects.ts'
import { getsTraffic } from '../tasks/serving.ts'
import { awaitsNode, hasFailed } from '../tasks/slots.ts'
import { Budget, havePartnersTurn } from './budget.ts'
import { isDelayed } from './handover.ts'
import { Moves } from './moves.ts'
import type { ServicePlan } from './service-plan.ts'
import { isUpdate, type SlotRecord } from './slot-record.ts'
import { createSuccessor, orderOf, takeTurn } from './successor.ts'
import { stateOf } from './task-state.ts'
import { type ClosedTask, closedTask, downTask } from './update-obstacle.ts'
import { UpdateSuccessors } from './update-successors.ts'

export class Pass {
  readonly plan: ServicePlan
  readonly slots: readonly SlotRecord[]
  readonly budget: Budget
  readonly moves: Moves
  readonly successors: UpdateSuccessors
  readonly closed: ClosedTask | undefined
  /** A new task that is down or lacks its port. It holds the update. */
  readonly blocker: Task | undefined
  /** how many slots have the service's current version */
  #updated: number

  constructor(plan: ServicePlan, slots: readonly SlotRecord[]) {
    this.plan = plan
    this.slots = slots
    this.budget = new Budget(plan, slots)
    this.moves = new Moves(plan, slots, (slot) => this.budget.hasTurn(slot))
    this.successors = new UpdateSuccessors(plan, slots)
    this.closed = closedTask(plan, slots)
    this.blocker = this.closed?.task ?? downTask(plan, slots)
    this.#updated = slots.filter(({ next }) => !plan.isDirty(next)).length
  }

  /** Whether the successor is up and its version is not in doubt, or the update's one-shot task has done the slot's work. */
  hasTakenOver(slot: SlotRecord): boolean {
    const { plan, blocker } = this
    const { task, successor, attempt } = slot
    if (!successor) return attempt?.status.state === 'complete' && plan.isDirty(task) && !plan.isPaused
    return stateOf(plan, successor) === 'up' && (isUpdate(slot) ? !blocker : blocker !== successor)
  }

  /** A fix gets through to all failing replicas at once. The user limits a rebalancing with --at-once. */
  costsNothing(slot: SlotRecord): boolean {
    const { task, state, reason } = slot
    if (!reason) return false
    const isMissed = slot.works && getsTraffic(task)
    if (!isUpdate(slot)) return !isMissed || (reason.kind === 'rebalance' && orderOf(this.plan, slot) === 'start-first')
    if (slot.works || state === 'unplaced') return false
    const isFailing = Boolean(task.failures) || (hasFailed(task) && task.status.state !== 'complete')
    return isFailing || (task.desiredState === 'ready' && !isDelayed(this.plan, task))
  }

  mayHaveTurn(slot: SlotRecord): boolean {
    if (!slot.reason || awaitsNode(slot.task)) return false
    return this.budget.hasTurn(slot) && !this.#isHeld(slot) && havePartnersTurn(this.plan, slot)
  }

  /** Whether the slot lacks only its turn: its successor is prepared, or it is not to be prepared. */
  isReady(slot: SlotRecord): boolean {
    if (orderOf(this.plan, slot) === (slot.successor ? 'start-first' : 'prepare-first')) return false
    return (isUpdate(slot) ? this.successors : this.moves).isReady(slot)
  }

  /** The successors of all moves are prepared at once, so that their nodes pull in parallel. */
  mayPrepare(slot: SlotRecord): boolean {
    if (!slot.reason || slot.successor || orderOf(this.plan, slot) !== 'prepare-first') return false
    return !isUpdate(slot) || (!this.#isHeld(slot) && this.successors.mayPrepare(slot))
  }

  /** The other replicas wait for one with data, so it must get the version that may give it a node. */
  mayUpdateUnplaced(slot: SlotRecord): boolean {
    const { plan, budget, successors } = this
    if (plan.dataOf(slot.task).length === 0 && !budget.hasTurn(slot, successors.count)) return false
    if (!slot.works || !plan.isUntried) return true
    return this.#updated < plan.settings.parallelism ? !plan.room.fits(slot.task) : plan.room.fitsOnlyUpdated(slot.task)
  }

  grantTurn(slot: SlotRecord, replace = takeTurn): void {
    this.budget.take(slot)
    this.successors.delete(slot)
    this.#updated++
    replace(this.plan, slot)
  }

  prepare(slot: SlotRecord): void {
    this.successors.add(slot)
    createSuccessor(this.plan, slot)
  }

  /** Whether a replica that works would give way to a version that is in doubt. The slot that has caused the doubt may try again. */
  #isHeld(slot: SlotRecord): boolean {
    const { blocker } = this
    if (!blocker || slot.tasks.includes(blocker)) return false
    return slot.works && (isUpdate(slot) || this.plan.changesVersion(slot.task))
  }
}
