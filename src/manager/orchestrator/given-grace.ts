// The time to stop that `compose restart -t` or `up -t` has given. It is stored beside the spec while the command's change is carried out,
// and each task that the change stops gets it. A task that stops for another reason, such as a drain, keeps its own grace period.

import type { Service, Task } from '../../api/objects.ts'
import { type Change, type StoreView, updateTo } from '../store/types.ts'
import type { ServerGap } from '../tasks/server-gap.ts'
import { hasEnded, isDown, isLive, mayRun } from '../tasks/slots.ts'
import { isPaused, isUnderWay } from '../tasks/update-run.ts'

interface Pass {
  readonly service: Service
  readonly serverGap: ServerGap
  isDirty(task: Task): boolean
}

/** What to store with a task that is told to stop now. */
export function givenGraceField(
  view: StoreView,
  pass: Pass,
  task: Task,
  desiredState: 'shutdown' | 'remove',
): Pick<Task, 'stopGraceMs'> {
  if (!isLive(task) || !mayRun(task) || pass.service.stopped) return {}
  const stopGraceMs = ofStep(view, pass.serverGap.stepFor(task)) ?? ofChange(pass, task, desiredState)
  return stopGraceMs === undefined ? {} : { stopGraceMs }
}

/**
 * A worker stops the tasks in an owner's network namespace before that owner, without waiting for an order. So they get its time together
 * with it. A time of 0 is left out: it would kill a task that is still wanted, and the worker does not wait for joiners then.
 */
export function joinersWithGrace(
  view: StoreView,
  owner: Task,
  { stopGraceMs }: Pick<Task, 'stopGraceMs'>,
): readonly Change[] {
  if (!stopGraceMs) return []
  return view
    .tasksOfNode(owner.nodeId)
    .filter((task) => task.joinedTaskId === owner.id && isLive(task) && mayRun(task))
    .map((task) => updateTo({ ...task, stopGraceMs }))
}

/** Whether the service has a given time, but no task that has yet to get it or to use it up. */
export function isGraceSpent(view: StoreView, pass: Pass): boolean {
  const { id, stopGraceMs, updateStatus } = pass.service
  if (stopGraceMs === undefined || isUnderWay(updateStatus?.State)) return false
  return !view
    .tasksOfService(id)
    .filter((task) => !hasEnded(task) && !isDown(view.get('node', task.nodeId)))
    .some((task) => (isLive(task) ? task.serverStep || pass.isDirty(task) : task.stopGraceMs !== undefined))
}

/** A database server stops for a step before its own spec changes, so the time is that of the command which runs the step. */
function ofStep(view: StoreView, step: Task | undefined): number | undefined {
  const service = step && view.get('service', step.serviceId)
  return service?.preStartOf ? view.get('release', service.preStartOf.releaseId)?.stopGraceMs : service?.stopGraceMs
}

function ofChange(pass: Pass, task: Task, desiredState: 'shutdown' | 'remove'): number | undefined {
  const { stopGraceMs, updateStatus, jobStatus } = pass.service
  // A pause has ended the command.
  if (stopGraceMs === undefined || isPaused(updateStatus?.State)) return undefined
  const isEarlierRun = task.jobIteration !== undefined && task.jobIteration !== jobStatus?.iteration
  return desiredState === 'remove' || isEarlierRun || pass.isDirty(task) ? stopGraceMs : undefined
}
