// Stops and starts services for `compose stop`, `kill` and `start`. Neither changes the spec, so neither makes a release.

import { serves } from '../../../api/convergence/slot-task.ts'
import { standInOf } from '../../../api/hooks/step-job.ts'
import type { Service, ServiceStop } from '../../../api/objects.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { withEndedRun } from '../../cron/run-history.ts'
import { withoutWaiting } from '../../cron/settle-due-times.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import { isUpToDate } from '../../specs/up-to-date.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { type StoreView, updateTo } from '../../store/types.ts'
import { servingHost } from '../../tasks/external.ts'
import { openRun } from '../../tasks/job-runs.ts'
import { withoutRun } from '../../tasks/migrations.ts'
import { withoutStop } from '../../tasks/stopped-service.ts'
import type { ControlContext } from '../context.ts'

const REASON = 'the service was stopped'

/**
 * Does nothing to a service that stands for an outside host.
 * @param graceMs replaces the grace period of the tasks. With 0, tasks that are stopping already are killed too.
 */
export async function stopService(context: ControlContext, input: string, graceMs?: number): Promise<void> {
  await proposeCurrent(context, (view) => {
    const current = stoppable(view, input)
    if (servingHost(view, current)) return undefined
    const nowMs = context.clock.wallMs()
    const stopped: ServiceStop = {
      since: formatTime(nowMs),
      index: view.index,
      ...(graceMs !== undefined && { graceMs }),
    }
    const next = { ...withPausedUpdate(wholeView(view), withoutOpenRun(current, nowMs)), stopped }
    return [updateTo(next)]
  })
}

/** Does nothing to a service that is not stopped. */
export async function startService(context: ControlContext, input: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const current = stoppable(view, input)
    return current.stopped ? [updateTo(withoutStop(current, context.clock.wallMs()))] : undefined
  })
}

function stoppable(view: StoreView, input: string): Service {
  const service = find(view, 'service', input)
  if (standInOf(service) || service.httpRole === 'proxy')
    throw invalidArgument(`the managers run ${service.spec.Name} by themselves, so it cannot be stopped or started`)
  return service
}

/** A run of a schedule or of `job run` ends for good. That of a deployment goes on after the start, because services may wait for it. */
function withoutOpenRun(service: Service, nowMs: number): Service {
  const settled = withoutWaiting(service, REASON)
  return openRun(settled) ? withoutRun(withEndedRun(settled, { outcome: 'stopped', reason: REASON }, nowMs)) : settled
}

/** In a paused update, each slot keeps its version. Otherwise the start would give all slots a version that may never have worked. */
function withPausedUpdate(view: StoreView, service: Service): Service {
  const { id, updateStatus, jobStatus, meta } = service
  const isOpen = !jobStatus && (updateStatus?.State ?? 'updating') === 'updating'
  if (!isOpen || !view.tasksOfService(id).some((task) => serves(task) && !isUpToDate(view, task))) return service
  const Message = `update paused as ${REASON}`
  return { ...service, updateStatus: { StartedAt: meta.updatedAt, ...updateStatus, State: 'paused', Message } }
}
