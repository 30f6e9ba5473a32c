// A paused update keeps the old version in the slots that it has not reached (kept-version.ts), on the guess that this version still works.
// If it runs nowhere, the slot tries both versions in turn, so that it ends up with the one that runs.

import { FAILURES_IN_A_LOOP } from '../../api/convergence/failure-series.ts'
import { serves } from '../../api/convergence/slot-task.ts'
import { isUnknown, writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { restartSettings } from '../../api/restart-settings.ts'
import { failuresWith } from '../tasks/restart-backoff.ts'
import { isOlder, newest, type Slot } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import { hasNoNode, isDelayed } from './handover.ts'
import type { ServicePlan } from './service-plan.ts'
import { hasFailed } from './update-failures.ts'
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
  return !isDelayed(plan, task) && !plan.room.fits(task) && plan.room.claim(task) === undefined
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
  return before?.hasKeptVersion && plan.keepsVersion(before) ? before : undefined
}

/**
 * A replica that loses its node during an update may get the new version. If the update pauses while that task still has no node, the slot
 * returns to its old version.
 * @returns whether the plan replaces the task
 */
export function takeBackSpare(plan: ServicePlan, slot: Slot): boolean {
  const [spare] = slot.live
  if (slot.live.length !== 1 || !spare || !hasNoNode(spare) || !isOfUpdate(plan, spare)) return false
  if (!isPaused(plan.service.updateStatus?.State)) return false
  const old = newest(slot.tasks.filter((task) => isUnknown(task) && plan.keepsVersion(task)))
  // The new version may have converted the data.
  if (!old || slot.tasks.some((task) => isOlder(old, task) && task.nodeId !== '' && writesToMount(task))) return false
  const detail = `node ${old.nodeId} is down`
  const origin = { kind: 'restart', predecessorId: old.id, isAfterLostNode: true, detail } as const
  const request = { slot: slot.slot, nodeId: slot.nodeId, desiredState: spare.desiredState, origin }
  plan.add(plan.create(request, old), ...plan.stop(spare, 'remove'))
  return true
}

/** Whether the task has kept the old version, and no replica shows that this version still works. */
function isUnprovenCopy(plan: ServicePlan, task: Task): boolean {
  if (!task.hasKeptVersion || !plan.keepsVersion(task)) return false
  return !plan.storedTasks().some((other) => serves(other) && !other.failures && plan.keepsVersion(other))
}
