// The successor of a task that should leave: whether it starts before the old task stops, and what it stores about its slot.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { HOLD_MAX_MS } from '../../api/networks/data-plane.ts'
import type { Leaving, Task, TaskOrigin, Turn } from '../../api/objects.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { type Change, updateTo } from '../store/types.ts'
import { withoutLeaving } from '../tasks/leaving.ts'
import { hasClients } from '../tasks/serving.ts'
import { isDown, isStarting, mayRun } from '../tasks/slots.ts'
import { dismiss, handOver } from './handover.ts'
import { leavingOf } from './moves.ts'
import type { NewTask } from './new-task.ts'
import { isUrgent, type Reason } from './reasons.ts'
import { moveOrder } from './rebalance-run.ts'
import type { ServicePlan } from './service-plan.ts'
import { isUpdate, mayRunOn, type SlotRecord } from './slot-record.ts'
import { runs } from './task-state.ts'
import { oneShotNote } from './update-failures.ts'

/** With `prepare-first`, the successor's node creates the container while the old task runs. Users know it as stop-first. */
export type Order = 'start-first' | 'prepare-first' | 'stop-first'

export function orderOf(plan: ServicePlan, slot: SlotRecord): Order {
  if (!mayRunOn(slot) || slot.reason?.kind === 'volume') return 'stop-first'
  return mayOverlap(plan, slot) ? 'start-first' : 'prepare-first'
}

function mayOverlap(plan: ServicePlan, { task, reason, state, works }: SlotRecord): boolean {
  // It serves nobody yet, and may hang with the port or the room that its successor needs.
  if (state === 'starting' && works && !hasClients(task)) return false
  if (reason?.kind === 'rebalance') return moveOrder(plan.service) === 'start-first'
  return reason?.kind !== 'volume' && plan.startsFirst
}

/** A successor that the slot would not create now, or a third task, which only the stored state of an earlier version has. */
export function unwantedTask(plan: ServicePlan, slot: SlotRecord): Task | undefined {
  const { task, successor, live } = slot
  if (successor && !isWanted(plan, slot, successor)) return successor
  return live.find((one) => one !== task && one !== successor)
}

function isWanted(plan: ServicePlan, slot: SlotRecord, successor: Task): boolean {
  if (plan.mustMove(successor)) return false
  const hasVersion = plan.isKeptCopy(successor) || !(plan.isDirty(successor) || plan.keepsVersion(slot.task))
  if (slot.state === 'down' || slot.state === 'unknown') return hasVersion
  // The order may have changed. A task of stop-first may be placed on the old task's resources, and one of start-first cannot be.
  const suitsOrder = isBeforeTurn(successor) ? !mayOverlap(plan, slot) : mayOverlap(plan, slot) || mayRun(successor)
  if (!slot.reason || !suitsOrder || plan.hasLostNode(successor)) return false
  if (!isUpdate(slot)) return hasVersion
  // Each update has its own attempts, also with the same spec.
  return !plan.isDirty(successor) && (!successor.failures || successor.specVersion === plan.service.specVersion)
}

export function takeTurn(plan: ServicePlan, slot: SlotRecord): void {
  if (orderOf(plan, slot) === 'start-first')
    createSuccessor(plan, slot, { desiredState: 'running', turn: turnOf(slot) })
  else stopForSuccessor(plan, slot)
}

type Start = Pick<NewTask, 'desiredState' | 'followsPredecessor' | 'turn' | 'turnAt'>

/** Creates the successor while the old task runs on. By default it is only prepared. */
export function createSuccessor(
  plan: ServicePlan,
  slot: SlotRecord,
  start: Start = { desiredState: 'ready', followsPredecessor: true },
): void {
  const leaving = leavingOf(plan, slot)
  const note = leaving ? [plan.update(slot.task, { leaving: { ...leaving, waitsFor: 'successor' } })] : []
  plan.add(successorOf(plan, slot, start), ...note)
}

/** Stops the old task, and gives the turn to its successor, which is created if the slot has none. */
export function stopForSuccessor(plan: ServicePlan, slot: SlotRecord): void {
  const { task, successor, tasks } = slot
  const turn = turnOf(slot)
  const stop = stopOf(plan, task, leavingOf(plan, slot))
  if (successor) {
    plan.add(...stop, ...handOver(plan, successor, turn))
    return
  }
  // After a restore of the managers, the old task's node may never report its end.
  const isAwaited = ({ nodeId }: Task): boolean =>
    isUrgent(slot.reason!) ? plan.isHeard(nodeId) : !isDown(plan.node(nodeId))
  const desiredState = !mayOverlap(plan, slot) && tasks.filter(mayRun).some(isAwaited) ? 'ready' : 'running'
  plan.add(successorOf(plan, slot, { desiredState, turn, turnAt: gapSince(plan, task) }), ...stop)
}

function stopOf(plan: ServicePlan, task: Task, leaving: Leaving | undefined): readonly Change[] {
  if (leaving?.kind === 'release') return [updateTo(withoutLeaving(task))]
  if (leaving?.kind !== 'volume') return dismiss(plan, leaving ? { ...task, leaving } : task)
  // The other tasks of the same volumes must follow at once.
  const old: Task = hasClients(task) ? { ...task, leaving: { ...leaving, isUrgent: true } } : task
  return [...plan.moveChecks(leaving.moveId), ...dismiss(plan, old)]
}

/** An update must not give up one running replica after another for tasks that find no node. In a move, the replica had to go anyway. */
function turnOf(slot: SlotRecord): Turn {
  return isUpdate(slot) && runs(slot.state) ? 'until-up' : 'while-placed'
}

/** Since when clients wait for the slot. They go on waiting if a successor is replaced before it runs. */
function gapSince(plan: ServicePlan, old: Task): string | undefined {
  if (hasClients(old)) return formatTime(plan.nowMs)
  return isStarting(old) && old.turnAt && plan.isWithin(old.turnAt, HOLD_MAX_MS) ? old.turnAt : undefined
}

function successorOf(plan: ServicePlan, { slot, nodeId, task, reason: given }: SlotRecord, start: Start): Change {
  const reason = given!
  const request = { slot, nodeId, ...start, origin: originOf(plan, task, reason) }
  if (reason.kind === 'update') return plan.create(request)
  const failures = reason.kind === 'release' || plan.changesVersion(task) ? 0 : (task.failures ?? 0)
  return plan.create({ ...request, failures, ...(reason.kind === 'rebalance' && { nodeId: reason.toNodeId }) }, task)
}

export function originOf(plan: ServicePlan, old: Task, reason: Reason): TaskOrigin {
  const predecessorId = old.id
  if (reason.kind === 'update')
    return { kind: 'update', updateId: plan.updateId, predecessorId, ...oneShotNote(plan, old) }
  const { kind, detail } = reason
  if (kind === 'rebalance') return { kind: 'move', predecessorId, rebalanceId: reason.rebalanceId, detail }
  if (kind === 'release') return { kind: 'restart', predecessorId, detail }
  const origin = { predecessorId, ...inherited(plan, old, true), ...oneShotNote(plan, old), detail }
  if (kind === 'volume') return { kind, ...origin }
  return { kind: 'restart', ...origin, isAfterLostNode: true, ...(kind === 'step' && { followsStep: true }) }
}

/**
 * The update to which the task's successor belongs: the one that changes its version, or the task's own if the task has not had its chance.
 * @param isBlameless whether the task leaves because of its node
 */
export function inherited(plan: ServicePlan, task: Task, isBlameless: boolean): { readonly updateId?: string } {
  if (plan.isDirty(task)) return plan.isUpdating && !plan.keepsVersion(task) ? { updateId: plan.updateId } : {}
  const updateId = task.origin?.updateId
  return updateId && ((isBlameless && !task.settledAt) || isBeforeTurn(task)) ? { updateId } : {}
}

/** As in Docker, a task that its node can no longer keep gets a successor only if its restart policy allows one. */
export function obeysRestartPolicy(reason: Reason | undefined): boolean {
  return reason?.kind === 'drain' || reason?.kind === 'label' || reason?.kind === 'room'
}
