// `swarmctl why` for a task: its state, what it waits for, what happens after its end, and the history of its slot.

import { failureHint } from '../../api/convergence/slot-condition.ts'
import { closedText, isClosed } from '../../api/listening.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Service, Task } from '../../api/objects.ts'
import { restartsText } from '../../api/observe/own-restarts.ts'
import { causeLine } from '../../api/observe/task-cause.ts'
import { restartSettings } from '../../api/restart-settings.ts'
import { compareTaskStates } from '../../api/spec.ts'
import type { WhyJson, WhyWaitJson } from '../../api/why.ts'
import { countText } from '../../lib/text/count-text.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { startsAtLatestMs } from '../orchestrator/start.ts'
import type { ClusterMap } from '../placement/cluster-map.ts'
import type { StoreView } from '../store/types.ts'
import { asJob } from '../tasks/job-runs.ts'
import { leavingText } from '../tasks/leaving.ts'
import { backoffText, isBackingOff, ordinal, startsAtMs } from '../tasks/restart-backoff.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isJob } from '../tasks/service-settings.ts'
import { hasEnded, isDown, isLive, isRunning, mayRun } from '../tasks/slots.ts'
import { volumeLines } from '../volumes/advice/problems.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { forcedStops } from './forced-stops.ts'
import { limitKills } from './limit-kills.ts'
import { isStopOverdue, overdueStopText } from './overdue-stop.ts'
import {
  errorOf,
  lastFailure,
  newestEvents,
  placementText,
  slotName,
  successorOf,
  taskEvents,
  type WhyOptions,
  whyCreated,
  whyLeaving,
  whyStopped,
} from './why-history.ts'
import { awaitsNode, placementOf, placementSummary, roomHolders } from './why-placement.ts'

export function whyTask(view: StoreView, task: Task, map: ClusterMap | undefined, options: WhyOptions): WhyJson {
  const service = view.get('service', task.serviceId)
  const slot = slotTasks(view, task)
  const placement = map && awaitsNode(task) ? placementOf(view, [task], map) : undefined
  const waits = taskWaits(view, task, options.nowMs)
  const because = [
    ...(placement ? [placementSummary(placement), ...roomHolders(view, task)] : []),
    ...taskObstacles(view, task),
    ...slot.filter((one) => isStopOverdue(view, one, options.nowMs)).map((one) => overdueStopText(view, one)),
    ...(hasEnded(task) ? [afterEnd(view, service, task, slot)] : []),
    ...[failureHint(task) ?? []].flat(),
    ...(task.status.restarts ? [restartsText(task.status.restarts)] : []),
    ...limitKills(view, [task]),
    ...forcedStops(view, hasEnded(task) ? [task] : slot),
    whyCreated(view, task),
    ...(task.placement ? [placementText(view, task)] : []),
    ...view.volumesOfSlot(task.serviceName, task.slot).flatMap((volume) => volumeLines(view, volume, options.nowMs)),
    ...(service?.problem ? [`the service has a problem: ${service.problem.message}`] : []),
  ]
  return {
    Kind: 'task',
    ID: task.id,
    Name: slotName(view, task),
    Now: nowText(view, task),
    Because: because,
    Waits: waits,
    ...(placement ? { Placement: placement } : {}),
    ...lastFailure(hasEnded(task) ? [task] : slot, (one) => slotName(view, one)),
    History: newestEvents(
      slot.flatMap((one) => taskEvents(view, one)),
      options.limit,
    ),
  }
}

function slotTasks(view: StoreView, task: Task): readonly Task[] {
  if (task.slot > 0) return view.tasksOfSlot(task.serviceId, task.slot)
  if (!task.nodeId) return [task]
  return view.tasksOfNode(task.nodeId).filter((one) => one.serviceId === task.serviceId)
}

function nowText(view: StoreView, task: Task): string {
  const { state, timestamp } = task.status
  const error = errorOf(task)
  const where = task.nodeId ? ` on node ${nodeName(view, task.nodeId)}` : ''
  const wanted = isLive(task) ? '' : `, to be ${task.desiredState === 'remove' ? 'removed' : 'stopped'}`
  return `${state}${where} since ${timestamp}${hasEnded(task) ? '' : wanted}${error ? `: ${error}` : ''}`
}

/** Why a task that has not ended makes no progress. */
export function taskObstacles(view: StoreView, task: Task): readonly string[] {
  if (hasEnded(task)) return []
  if (isUnknown(task))
    return [
      `told to stop: ${whyStopped(view, task)}`,
      'its node stopped answering; if the node returns and the task is healthy, the task may keep running',
    ]
  if (!isLive(task)) return [`told to stop: ${whyStopped(view, task)}`]
  const node = view.get('node', task.nodeId)
  const { state, message } = task.status
  if (state === 'new') return ['it waits for addresses and ports']
  if (task.nodeId && isDown(node))
    return [`node ${nodeName(view, task.nodeId)} is down, so its last report may be outdated`]
  if (task.status.restartPhase) return ['its node restarts it, and it gets no traffic until it is ready']
  if (state === 'running' && task.status.isNotReady)
    return ['it runs, but gets no traffic until its health check succeeds']
  const service = view.get('service', task.serviceId)
  const leaving = service && leavingText(service, task)
  if (leaving) return [`${whyLeaving(view, task)}; the task ${leaving.state}. ${leaving.advice}`]
  if (state === 'running' && node?.spec.Availability === 'drain')
    return [`node ${nodeName(view, task.nodeId)} is drained; the task runs on until its data or its pod moves`]
  const before = compareTaskStates(state, 'running') < 0 && compareTaskStates(state, 'assigned') >= 0
  if (before && task.desiredState === 'ready') return [waitText(view, task)]
  if (task.status.cause?.OtherServer?.IsAwaited) return [`it ${causeLine(task.status.cause, 'without-output')}`]
  if (state === 'starting' && isClosed(task)) return [`it ${closedText(task)}, so it gets no traffic`]
  if (state === 'starting' && task.status.isUnconfirmed && !task.status.cause)
    return [
      `it has passed an early health check${task.mayServeEarly ? ' and gets traffic' : ''}, but waits for a regular one`,
    ]
  if (state === 'starting' && (task.status.cause || task.spec.ContainerSpec?.Healthcheck?.Test?.length)) {
    return ['it counts as running when its health check succeeds']
  }
  return before ? [`node ${nodeName(view, task.nodeId)} is working on it: ${message || state}`] : []
}

function waitText(view: StoreView, task: Task): string {
  if (task.startAfter) {
    const backoff = backoffText(view.get('service', task.serviceId), task)
    return backoff || `it starts when the restart delay is over: ${task.startAfter}`
  }
  const old = view.get('task', task.origin?.predecessorId ?? '')
  if (old && old.jobIteration !== undefined && isUnknown(old))
    return `task ${old.id} may still be running on the silent node ${nodeName(view, old.nodeId)}, so the job waits up to a minute for that node`
  if (old && isRunning(old)) {
    const isPrepared = task.status.state === 'ready'
    return `task ${old.id} runs on ${isPrepared ? 'until the update or move may stop it' : `while node ${nodeName(view, task.nodeId)} prepares this one`}`
  }
  const stopping = slotTasks(view, task).find((one) => one.id !== task.id && !isLive(one) && mayRun(one))
  return stopping ? `it starts when task ${stopping.id} has stopped` : 'it starts when the previous task has stopped'
}

export function taskWaits(view: StoreView, task: Task, nowMs: number): readonly WhyWaitJson[] {
  if (task.desiredState !== 'ready') return []
  const For = `the start of ${slotName(view, task)}`
  const delayMs = startsAtMs(view.get('service', task.serviceId), task)
  const inRow = isBackingOff(task) ? `, ${ordinal(task.failures ?? 0)} failure in a row` : ''
  if (delayMs > nowMs) return [{ For: `${For} (restart delay${inRow})`, Until: formatTime(delayMs) }]
  if (hasEnded(task) || slotTasks(view, task).some(isRunning)) return []
  const stopping = slotTasks(view, task).filter((one) => !isLive(one) && mayRun(one))
  const stopMs = startsAtLatestMs(task, stopping)
  if (stopMs <= nowMs) return []
  return [{ For: `${For} (the task before it stops, or this time passes)`, Until: formatTime(stopMs) }]
}

/** Which task has replaced or will replace the ended task, or why none will. */
function afterEnd(view: StoreView, service: Service | undefined, task: Task, slot: readonly Task[]): string {
  const successor = successorOf(view, task)
  if (successor) return `task ${successor.id} replaced it`
  if (!service) return 'it is not replaced: its service was removed'
  const other = slot.find(isRunning)
  if (other) return `task ${other.id} runs in its place`
  if (task.desiredState === 'remove') return `it is not replaced: ${whyStopped(view, task)}`
  if (isJob(asJob(service).spec) && task.status.state === 'complete') return 'it is not replaced: the job is complete'
  const run = service.runs?.history.find(({ iteration }) => iteration === (task.jobIteration ?? 0))
  if (run?.outcome) return `it is not replaced: run ${run.number} has ended (${run.outcome})`
  if (shouldRestart(service, task, slot)) return 'the restart supervisor is about to replace it'
  return `it is not replaced: ${noRestartText(task)}`
}

/** Why the restart policy does not restart the task, as a text for users. */
export function noRestartText(task: Task): string {
  const { condition, maxAttempts, windowMs } = restartSettings(task.spec)
  if (condition === 'none') return 'the restart condition is none'
  if (condition === 'on-failure' && task.status.state === 'complete') {
    return 'it ended successfully, and the restart condition is on-failure'
  }
  const within = windowMs > 0 ? ` within ${windowMs / 1000} s` : ''
  return `the restart policy allows ${countText(maxAttempts, 'restart')}${within}, and they are used up`
}
