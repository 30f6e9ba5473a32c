// Reconciles the job of a one-off command. Its task is prepared at once, but starts only when the client is attached, so that no output is
// lost. The command never runs twice.

import { ONE_OFF_LEASE_MS, type OneOff } from '../../api/jobs/one-off.ts'
import type { Task } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { endOfWatch, startOfWatch } from '../loop/waits.ts'
import { hasEnded } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'

export function reconcileOneOff(plan: ServicePlan, oneOff: OneOff, [task]: readonly Task[]): void {
  const expiryMs = leaseExpiryMs(plan, oneOff)
  if (expiryMs <= plan.nowMs) {
    const { id, meta } = plan.service
    plan.add({ kind: 'remove', objectKind: 'service', id, expectedVersion: meta.version })
    return
  }
  plan.requeueAt(expiryMs)
  if (!oneOff.hasTask) {
    const request = { slot: 0, nodeId: '', desiredState: 'ready', origin: { kind: 'job' } } as const
    plan.updateService({ oneOff: { ...oneOff, hasTask: true } }, plan.create(request))
  } else if (task?.desiredState === 'ready' && !hasEnded(task)) {
    if (plan.hasLostNode(task) || plan.mustMove(task)) plan.add(...plan.stop(task, 'shutdown'))
    else if (oneOff.mayStart) plan.add(plan.update(task, { desiredState: 'complete' }))
  }
}

/** A new leader grants a whole lease, because the client could not renew it while the cluster had no leader. */
function leaseExpiryMs(plan: ServicePlan, { renewedAt }: OneOff): number {
  const renewedMs = startOfWatch(parseTime(renewedAt), ONE_OFF_LEASE_MS, plan)
  return endOfWatch(Math.max(renewedMs, plan.steadySinceMs ?? 0), ONE_OFF_LEASE_MS, plan)
}
