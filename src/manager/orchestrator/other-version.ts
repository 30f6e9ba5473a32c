// A paused update keeps the old version in the slots that it has not reached (kept-version.ts), on the guess that this version still works.
// If it runs nowhere, the slot tries both versions in turn, so that it ends up with the one that runs.

import { FAILURES_IN_A_LOOP } from '../../api/convergence/failure-series.ts'
import { serves } from '../../api/convergence/slot-task.ts'
import { isUnknown, writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { failuresWith } from '../tasks/restart-backoff.ts'
import { hasFailed, hasNoNode, isOlder, newest, type Slot } from '../tasks/slots.ts'
import { isDelayed } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'
import type { SlotRecord } from './slot-record.ts'
import { isOfUpdate } from './update-outcome.ts'

/** The search for a node is repeated at this interval, because almost any change in the cluster can free one. */
const ROOM_RETRY_MS = 2_000

/**
 * Whether the task is a copy of the old version that keeps failing, so that its successor should try the new one.
 * @param restarts whether the restart policy gives the old version another attempt
 */
export function failsWithOldVersion(plan: ServicePlan, task: Task, restarts: boolean): boolean {
  if (!hasFailed(task) || task.status.state === 'complete' || !isUnprovenCopy(plan, task)) return false
  return (!restarts || failuresWith(plan.service, task) >= FAILURES_IN_A_LOOP) && plan.room.claim(task) === undefined
}

/** Whether the task is a copy of the old version that fits on no node, while the new version would. */
export function hasNodeOnlyWithNewVersion(plan: ServicePlan, task: Task): boolean {
  if (!hasNoNode(task) || (task.status.wait?.For ?? 'node') !== 'node' || !isUnprovenCopy(plan, task)) return false
  plan.requeueAt(plan.nowMs + ROOM_RETRY_MS)
  return !isDelayed(plan, task) && plan.room.fitsOnlyUpdated(task)
}

/** If the task has tried the new version and failed: the task of the old version, to which the slot returns. */
export function versionBeforeTry(plan: ServicePlan, slot: Slot, task: Task): Task | undefined {
  const { origin } = task
  if (origin?.kind !== 'restart' || origin.updateId !== undefined || !hasFailed(task) || plan.isDirty(task))
    return undefined
  // The new version may have converted the data.
  if (writesToMount(task) && task.status.state !== 'rejected') return undefined
  // Attempts are counted for each version in a short history, so turns would never use them up.
  if (restartSettings(task.spec).maxAttempts > 0) return undefined
  const before = slot.tasks.find(({ id }) => id === origin.predecessorId)
  return before && plan.isKeptCopy(before) ? before : undefined
}

/**
 * A replica that loses its node during an update may get the new version. If the update pauses while that task still has no node, the slot
 * returns to the version of the task that this function finds.
 */
export function versionBeforeSpare(plan: ServicePlan, { task: spare, state, tasks }: SlotRecord): Task | undefined {
  if (state !== 'unplaced' || !plan.isPaused || !isOfUpdate(plan, spare)) return undefined
  const old = newest(tasks.filter((task) => isUnknown(task) && plan.keepsVersion(task)))
  // The new version may have converted the data.
  return old && !tasks.some((task) => isOlder(old, task) && task.nodeId !== '' && writesToMount(task)) ? old : undefined
}

export function takeBackSpare(plan: ServicePlan, record: SlotRecord): void {
  const { slot, nodeId, task: spare } = record
  const old = versionBeforeSpare(plan, record)!
  const detail = `node ${old.nodeId} is down`
  const origin = { kind: 'restart', predecessorId: old.id, isAfterLostNode: true, detail } as const
  plan.add(plan.create({ slot, nodeId, desiredState: spare.desiredState, origin }, old), ...plan.stop(spare, 'remove'))
}

/** Whether the task has kept the old version, and no replica shows that this version still works. */
function isUnprovenCopy(plan: ServicePlan, task: Task): boolean {
  if (!plan.isKeptCopy(task)) return false
  return !plan.storedTasks().some((other) => serves(other) && !other.failures && plan.keepsVersion(other))
}
