// Decides about the tasks of a node that has returned after a silence. Each one either gets its place back, and its spare is removed, or
// is told to stop. Neither needs a turn, because the slot keeps a task in both cases.

import { isBeforeTurn, serves } from '../../api/convergence/slot-task.ts'
import { isUnknown, writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { hasEarlyTraffic } from '../../api/tasks/early-health.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { type Change, type StoreView, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { currentRun } from '../tasks/job-runs.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isGlobal, isJob, isOfGlobalService, replicas } from '../tasks/service-settings.ts'
import { hasClients } from '../tasks/serving.ts'
import { hasEnded, isDown, isLive, isOlder, type Slot, slotsOf } from '../tasks/slots.ts'
import { startsFirst } from '../tasks/update-run.ts'
import type { ServicePlan } from './service-plan.ts'
import { wasCutOff } from './was-cut-off.ts'

type Verdict = 'stays' | 'stops' | 'open'

/** @returns true if the plan changes a slot; the caller must then leave the service unchanged until the next pass */
export function settleUnknownTasks(plan: ServicePlan, view: StoreView, tasks: readonly Task[]): boolean {
  const hasReturned = (task: Task): boolean => (isUnknown(task) && !isDown(plan.node(task.nodeId))) || hasFinished(task)
  if (!tasks.some(hasReturned)) return false
  let isChanged = false
  for (const slot of slotsOf(tasks, isGlobal(plan.service.spec))) {
    // One task of a slot at a time, the oldest first, because each verdict changes the next one's rivals.
    const [changes] = slot.tasks
      .filter(hasReturned)
      .sort((a, b) => (isOlder(a, b) ? -1 : 1))
      .map((task) => changesFor(plan, view, slot, task))
      .filter(({ length }) => length > 0)
    if (!changes) continue
    plan.add(...changes)
    isChanged = true
    if (plan.isFull) break
  }
  return isChanged
}

function changesFor(plan: ServicePlan, view: StoreView, slot: Slot, task: Task): readonly Change[] {
  const { unknownSince: _decided, ...stopped } = task
  const { isStoppedWithService: _mark, stopGraceMs: _grace, ...unmarked } = stopped
  const back: Task = { ...unmarked, desiredState: plan.runningState }
  const verdict = hasFinished(task) ? verdictOnFinished(plan, slot, task) : verdictOf(plan, view, slot, task, back)
  if (verdict !== 'stays') return verdict === 'stops' ? [updateTo(stopped), ...holdBackSpares(plan, view, slot)] : []
  // A spare that stayed as history would be the slot's newest task, and the restart policy would judge it instead of the original.
  const spares = slot.live
    .filter((one) => one.jobIteration === task.jobIteration && one.status.state !== 'complete')
    .flatMap((spare) => plan.stop(spare, 'remove'))
  return [updateTo(back), ...spares, ...plan.dataOf(task).map(unchanged)]
}

/** The node can report the original's end again, so a spare that no node has got yet waits for it, like any successor under stop-first. */
function holdBackSpares(plan: ServicePlan, view: StoreView, { live }: Slot): readonly Change[] {
  if (startsFirst(view, plan.service)) return []
  return live
    .filter(({ nodeId, desiredState }) => nodeId === '' && desiredState === 'running')
    .map((spare) => plan.update(spare, { desiredState: 'ready', turn: 'while-placed', turnAt: formatTime(plan.nowMs) }))
}

function hasFinished({ unknownSince, desiredState, status }: Task): boolean {
  return unknownSince !== undefined && desiredState === 'shutdown' && status.state === 'complete'
}

/** Work that was done during the silence must not be done again. */
function verdictOnFinished(plan: ServicePlan, slot: Slot, task: Task): Verdict {
  const isCurrent = isJob(plan.service.spec)
    ? task.jobIteration === (plan.service.jobStatus?.iteration ?? 0)
    : !plan.isDirty(task)
  return isCurrent && !shouldRestart(plan.service, task, slot.tasks) ? 'stays' : 'stops'
}

/** @param back the task as it would be with its place */
function verdictOf(plan: ServicePlan, view: StoreView, slot: Slot, task: Task, back: Task): Verdict {
  if (plan.service.stopped || isWorkOver(plan, slot, task)) return 'stops'
  const joiners = view
    .tasksOfNode(task.nodeId)
    .filter(
      (one) => one.joinedTaskId === task.id && (isUnknown(one) || one.meta.updatedAt >= (task.unknownSince ?? '')),
    )
  const pod = [task, ...joiners.filter(isUnknown)]
  if (pod.some((one) => one.status.seenAfter !== one.unknownSince)) return 'open'
  if (!isSound(task) || pod.some((one) => plan.isDataTakenOver(one) || hasLaterWriter(view, one))) return 'stops'
  if (task.joinedTaskId !== undefined) {
    const owner = view.get('task', task.joinedTaskId)
    return owner && isUnknown(owner) ? 'open' : owner && isLive(owner) ? 'stays' : 'stops'
  }
  const rivals = slot.live.filter((one) => !hasEnded(one) && !plan.hasLostNode(one))
  // The update has stopped the slot's spare meanwhile, and the new task may be migrating data.
  const hasHadTurn = !plan.startsFirst && rivals.some((one) => one.turn === 'until-up' && isSound(one))
  if (hasHadTurn && plan.isUpdating && plan.isDirty(back)) return 'stops'
  const hasToLeave = plan.changesVersion(back) || plan.mustMove(back)
  if (!serves(back)) return hasToLeave || rivals.some(hasClients) ? 'stops' : 'stays'
  // The clients of a single replica may have state in the successor by now. Of a job's tasks, the older one is further along.
  const isSingle = !isJob(plan.service.spec) && !isGlobal(plan.service.spec) && replicas(plan.service.spec) === 1
  const isWell = (one: Task): boolean => isSound(one) && (serves(one) || !one.failures)
  const hasMoreJoiners = ({ id, nodeId }: Task): boolean =>
    !joiners.every(isSound) &&
    view.tasksOfNode(nodeId).filter((one) => one.joinedTaskId === id && isWell(one)).length >
      joiners.filter(isSound).length
  if (isSingle && rivals.some((one) => hasEarlyTraffic(one) && !wasCutOff(view, one, task))) return 'stops'
  const hasBetterClaim = (one: Task): boolean =>
    hasToLeave || hasMoreJoiners(one) || isOlder(one, task) || (isSingle && !wasCutOff(view, one, task))
  return rivals.some((one) => servesLike(one, task) && hasBetterClaim(one)) ? 'stops' : 'stays'
}

/** Whether the task has a process that has not failed. One that its worker is restarting keeps its last error until it serves. */
function isSound(task: Task): boolean {
  const { state, error, restartPhase } = task.status
  const isComingBack = restartPhase === 'starting' || restartPhase === 'with-owner'
  return !hasEnded(task) && compareTaskStates(state, 'starting') >= 0 && (error === '' || isComingBack)
}

/** A spare may count as running before it listens, because no other replica has shown it the ports. */
function servesLike(rival: Task, task: Task): boolean {
  const listens = ({ status }: Task): boolean => Boolean(status.listeningPorts?.length)
  return serves(rival) && (listens(rival) || !listens(task))
}

/** Whether the task belongs to a job that needs it no more. */
function isWorkOver({ service }: ServicePlan, { tasks }: Slot, { jobIteration }: Task): boolean {
  if (jobIteration === undefined) return isJob(service.spec)
  if (jobIteration !== (service.jobStatus?.iteration ?? 0) || currentRun(service)?.outcome !== undefined) return true
  return tasks.some((one) => one.jobIteration === jobIteration && one.status.state === 'complete')
}

/** Whether a successor on another node may have written to a mount since the silence began, so that the task's view of that data is outdated. */
function hasLaterWriter(view: StoreView, task: Task): boolean {
  const { serviceId, slot, nodeId, unknownSince = '' } = task
  if (isOfGlobalService(view, task)) return false
  return view
    .tasksOfSlot(serviceId, slot)
    .filter((one) => isOlder(task, one) && one.nodeId !== nodeId)
    .some((one) => writesToMount(one) && mayHaveWritten(one) && (!hasEnded(one) || one.meta.updatedAt >= unknownSince))
}

/** A task that is starting may have a process, although its worker has not reported a container yet. */
function mayHaveWritten(task: Task): boolean {
  const { state, container } = task.status
  if (state === 'shutdown' || state === 'orphaned') return container !== undefined && !isBeforeTurn(task)
  return state !== 'rejected' && compareTaskStates(state, 'starting') >= 0
}
