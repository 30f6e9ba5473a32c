// A service that `compose stop` has stopped gets no task, whatever becomes of its nodes and of the leader. A database that starts again
// waits for a step that a kill has left half done.

import { parseTime } from '../../../src/lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { hasEnded, isLive, isOlder, newest } from '../../../src/manager/tasks/slots.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

export function checkStopped(event: StoreEvent, view: StoreView): void {
  checkNoNewTask(event, view)
  checkCutStep(event, view)
}

/** A pass that has read the service before its stop may still create a task, which the next pass ends. */
function checkNoNewTask({ old, new: next }: StoreEvent, view: StoreView): void {
  if (next?.kind !== 'task' || !isLive(next) || (old?.kind === 'task' && isLive(old))) return
  const { stopped } = view.get('service', next.serviceId) ?? {}
  if (stopped && parseTime(next.meta.updatedAt) > parseTime(stopped.since))
    throw new ClusterViolation('a stopped service stays stopped', `${next.serviceName} has got task ${next.id}`)
}

/** Only if the two were stopped together, and both are started: a database whose step stays stopped returns, as after a failure. */
function checkCutStep({ old, new: next }: StoreEvent, view: StoreView): void {
  if (next?.kind !== 'task' || old?.kind !== 'task' || old.status.state === next.status.state) return
  const before = newest(view.tasksOfService(next.serviceId).filter((task) => isOlder(task, next)))
  if (next.status.state !== 'running' || !before?.isStoppedWithService) return
  for (const cut of view.list('task')) {
    if (!cut.serverStep?.isCut || !cut.serverStep.stops.includes(next.serviceName)) continue
    const step = view.get('service', cut.serviceId)
    const hasRunAgain = view.tasksOfService(cut.serviceId).some((task) => isOlder(cut, task) && hasEnded(task))
    if (step && !step.stopped && cut.status.state !== 'complete' && !hasRunAgain)
      throw new ClusterViolation(
        'a migration runs to its end',
        `task ${next.id} runs on the work of the killed ${cut.id}`,
      )
  }
}
