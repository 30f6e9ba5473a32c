// The job of a `pre_start` step gets one task and never another, because a migration must not run twice. Only its time limit stops the
// task: a drain waits for it, and a disconnected node may finish it.

import type { StepJob } from '../../api/hooks/step-job.ts'
import type { Task } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWatch } from '../loop/waits.ts'
import { hasEnded, isLive } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'

export function reconcileStepJob(plan: ServicePlan, job: StepJob, [task]: readonly Task[]): void {
  if (!job.hasTask) {
    const request = { slot: 0, nodeId: '', desiredState: 'complete', origin: { kind: 'job' } } as const
    plan.updateService({ preStartOf: { ...job, hasTask: true } }, plan.create(request))
    return
  }
  if (!task || !isLive(task) || hasEnded(task)) return
  const limitMs = endOfWatch(parseTime(task.meta.createdAt), job.timeoutMs, plan)
  const late = { obstacle: task.nodeId === '' ? task.status.error : '' }
  if (limitMs > plan.nowMs) plan.lookAgainAt(limitMs)
  else plan.updateService({ preStartOf: { ...job, late } }, ...plan.stop(task, 'shutdown'))
}
