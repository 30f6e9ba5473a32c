// Creates the successor of a task that should leave: its version, its origin, and whether it starts before the old task stops.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { HOLD_MAX_MS } from '../../api/data-plane.ts'
import type { Task, TaskOrigin } from '../../api/objects.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import type { Change } from '../store/types.ts'
import { isDown, isRunning, isStarting, mayRun, type Slot } from '../tasks/slots.ts'
import { runOf } from '../tasks/update-run.ts'
import type { Reason } from './reasons.ts'
import { moveOrder } from './rebalance-run.ts'
import type { ServicePlan } from './service-plan.ts'

/** With `prepare-first`, the successor's node creates the container while the old task runs. Users know it as stop-first. */
export type Order = 'start-first' | 'prepare-first' | 'stop-first'

export function orderOf(plan: ServicePlan, { kind }: Reason): Order {
  // The successor gets its node only when the data has moved.
  if (kind === 'volume' || kind === 'release') return 'stop-first'
  if (kind === 'rebalance' ? moveOrder(plan.service) === 'start-first' : plan.startsFirst) return 'start-first'
  return plan.preparesFirst ? 'prepare-first' : 'stop-first'
}

/** With `stop-first`, the caller stops `old` in the same transaction. */
export function successorOf(plan: ServicePlan, slot: Slot, old: Task, reason: Reason, order: Order): Change {
  // After a restore of the managers, the old task's node may never report its end.
  const isAwaited = (task: Task): boolean =>
    mayRun(task) && (isUrgent(reason) ? plan.isHeard(task.nodeId) : !isDown(plan.node(task.nodeId)))
  const waits = order === 'prepare-first' || (orderOf(plan, reason) !== 'start-first' && slot.tasks.some(isAwaited))
  const keepsFailures = reason.kind !== 'update' && reason.kind !== 'release' && !plan.changesVersion(old)
  const turnAt = order === 'stop-first' ? turnAfter(old, plan.nowMs) : undefined
  return plan.create(
    {
      slot: slot.slot,
      nodeId: reason.kind === 'rebalance' ? reason.toNodeId : slot.nodeId,
      desiredState: waits ? 'ready' : 'running',
      followsPredecessor: order === 'prepare-first',
      ...(turnAt && { turnAt }),
      ...(keepsFailures && { failures: old.failures ?? 0 }),
      origin: originOf(plan, old, reason),
    },
    reason.kind === 'update' ? undefined : old,
  )
}

/** A successor that is replaced before it runs passes its turn on, while clients still wait for it. */
function turnAfter(old: Task, nowMs: number): string | undefined {
  if (isRunning(old)) return formatTime(nowMs)
  return isStarting(old) && old.turnAt && ageMs(parseTime(old.turnAt), nowMs) < HOLD_MAX_MS ? old.turnAt : undefined
}

export function isUrgent(reason: Reason): boolean {
  return reason.kind === 'release' || (reason.kind === 'volume' && reason.isUrgent === true)
}

export function originOf(plan: ServicePlan, old: Task, reason: Reason): TaskOrigin {
  const predecessorId = old.id
  if (reason.kind === 'update') return { kind: 'update', updateId: plan.updateId, predecessorId }
  const { kind, detail } = reason
  if (kind === 'rebalance') return { kind: 'move', predecessorId, rebalanceId: reason.rebalanceId, detail }
  if (kind === 'release') return { kind: 'restart', predecessorId, detail }
  const origin = { predecessorId, ...inherited(plan, old, true), detail }
  return kind === 'volume' ? { kind, ...origin } : { kind: 'restart', ...origin, isAfterLostNode: true }
}

/**
 * The update to which the task's successor belongs, if any. The successor of an outdated task belongs to the current update, even if that
 * has not reached the slot yet. If a task of an update ends while its predecessor still runs, or leaves its node before it has run, the
 * update waits for its successor.
 */
export function inherited(plan: ServicePlan, task: Task, changesNode: boolean): { readonly updateId?: string } {
  if (plan.isDirty(task)) {
    if (plan.keepsVersion(task)) return {}
    const run = runOf(plan.service)
    return run.kind === 'running' && run.id !== undefined ? { updateId: run.id } : {}
  }
  const updateId = task.origin?.updateId
  const isCutShort = (changesNode || task.status.cause?.EndedByNode) && task.settledAt === undefined
  return updateId !== undefined && (isCutShort || isBeforeTurn(task)) ? { updateId } : {}
}

/** As in Docker, a task that its node can no longer keep gets a successor only if its restart policy allows one. */
export function obeysRestartPolicy({ kind }: Reason): boolean {
  return kind === 'drain' || kind === 'label' || kind === 'room'
}
