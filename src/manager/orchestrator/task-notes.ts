// Stores on tasks what users and later passes need to know. A task that a rule has changed gets its note in the next pass.

import { isBeforeTurn, serves } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import { RECOVERED_AFTER_MS } from '../../api/services/restart-settings.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { withoutLeaving } from '../tasks/leaving.ts'
import { hasClients } from '../tasks/serving.ts'
import { hasEnded, isLive, isRunning } from '../tasks/slots.ts'
import { leavingOf } from './moves.ts'
import type { Pass } from './pass.ts'
import { needsRestart } from './restart.ts'
import type { ServicePlan } from './service-plan.ts'
import type { SlotRecord } from './slot-record.ts'
import { settlingTask } from './update-outcome.ts'

/** Notes when the update's task has settled, and what a task that has to move waits for. */
export function noteSlot(pass: Pass, slot: SlotRecord): void {
  const { plan, moves } = pass
  const { task } = slot
  const settling = settlingTask(plan, slot)
  // The restart asks whether the task has had its chance.
  if (settling && !needsRestart(plan, settling)) plan.note({ ...settling, settledAt: formatTime(plan.nowMs) })
  const leaving = leavingOf(plan, slot)
  const noted = task.leaving
  if (leaving) {
    const waitsFor = pass.isReady(slot) ? 'turn' : moves.lacksNode(slot) ? 'node' : 'successor'
    if (noted?.kind !== leaving.kind || noted.waitsFor !== waitsFor)
      plan.note({ ...task, leaving: { ...leaving, waitsFor } })
  } else if (noted && hasClients(task)) plan.note(withoutLeaving(task))
}

/** Forgets the failures before a task that has run for a while, and the ports that no replica offers any more. */
export function noteTask(plan: ServicePlan, task: Task): void {
  if (!isLive(task) || hasEnded(task) || isBeforeTurn(task)) return
  if (task.failures && isRunning(task) && !plan.isWithin(task.meta.updatedAt, RECOVERED_AFTER_MS))
    plan.note({ ...task, failures: 0 })
  plan.revisePorts(task)
  plan.reviseFirstStart(task)
}

/** A version that a scale has left unproven becomes the target of the next rollback once it has run for a while (specs/open-update.ts). */
export function noteProvenVersion(plan: ServicePlan, tasks: readonly Task[]): void {
  if (plan.service.keptSpecVersion === undefined || plan.service.jobStatus || !plan.isEmpty) return
  const proves = (task: Task): boolean =>
    serves(task) && !plan.isDirty(task) && !plan.isWithin(task.meta.updatedAt, RECOVERED_AFTER_MS)
  if (tasks.some(proves)) plan.updateService({ keptSpecVersion: undefined })
}
