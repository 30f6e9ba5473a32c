// Ends the tasks of a stopped service, and marks the slots that return when it is started.

import type { ServiceStop, Task } from '../../api/objects.ts'
import { isGlobal, isJob } from '../tasks/service-settings.ts'
import { hasEnded, isLive, mayRun, newest, type Slot, slotsOf } from '../tasks/slots.ts'
import { hasDoneItsWork, isStepAtWork, outlastsStop } from '../tasks/stopped-service.ts'
import type { ServicePlan } from './service-plan.ts'

export function reconcileStopped(plan: ServicePlan, stop: ServiceStop, tasks: readonly Task[]): void {
  const { graceMs } = stop
  const grace = graceMs === undefined ? {} : { stopGraceMs: graceMs }
  for (const slot of slotsOf(tasks, isGlobal(plan.service.spec))) {
    if (plan.isFull) return
    const returning = returningTasks(plan, slot)
    const changes = slot.tasks.flatMap((task) => {
      // A step that has come to its own end gets no mark, so that the start does not repeat it.
      if (isStepAtWork(task) && hasEnded(task)) return plan.stop(task, 'shutdown')
      if (outlastsStop(task, stop)) return []
      const mark = returning.includes(task) && ({ isStoppedWithService: true } as const)
      if (mark && isLive(task)) return plan.stop(task, 'shutdown', { ...mark, ...grace, ...cutNote(task) })
      const isKilled = graceMs === 0 && task.stopGraceMs !== 0 && mayRun(task)
      return mark || isKilled ? plan.update(task, { ...mark, ...(isKilled && grace) }) : []
    })
    // In one transaction, so that `lastTaskOf` finds the version that has served, and not a later attempt.
    plan.add(...changes)
  }
}

function cutNote(task: Task): Pick<Task, 'serverStep'> {
  return isStepAtWork(task) ? { serverStep: { ...task.serverStep!, isCut: true } } : {}
}

/** As under Compose, a crashed server returns too. But only a release repeats a migration that has failed for good. */
function returningTasks(plan: ServicePlan, { live, tasks }: Slot): readonly Task[] {
  if (isJob(plan.service.spec)) return live.filter(({ status }) => status.state !== 'complete')
  const last = newest(tasks)!
  const hasFailedBefore =
    !isLive(last) && hasEnded(last) && last.desiredState !== 'remove' && !hasDoneItsWork(last) && !plan.isMigration
  return hasFailedBefore && !last.isStoppedWithService ? [...live, last] : live
}
