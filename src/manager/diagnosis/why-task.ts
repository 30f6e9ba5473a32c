// `swarmctl why` for a task: its state, what it waits for, what happens after its end, and the history of its slot.

import { failureHint } from '../../api/convergence/slot-condition.ts'
import { isUnknown } from '../../api/object-facts.ts'
import type { Service, Task } from '../../api/objects.ts'
import { restartsText } from '../../api/observe/own-restarts.ts'
import { replacesError, waitText } from '../../api/observe/task-wait.ts'
import type { WhyJson, WhyWaitJson } from '../../api/observe/why.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { closedText, isClosed, listenWarning } from '../../api/tasks/listening.ts'
import { countText } from '../../lib/text/count-text.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { isFromTheFuture } from '../loop/waits.ts'
import type { ClusterMap } from '../placement/cluster-map.ts'
import type { StoreView } from '../store/types.ts'
import { asJob } from '../tasks/job-runs.ts'
import { leavingText } from '../tasks/leaving.ts'
import { backoffText, isBackingOff, ordinal, startsAtMs } from '../tasks/restart-backoff.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { stopsServers } from '../tasks/server-gap.ts'
import { isJob } from '../tasks/service-settings.ts'
import { awaitsNode, hasEnded, hasNoNode, isDown, isLive, isRunning, slotKey } from '../tasks/slots.ts'
import { volumeLines } from '../volumes/advice/problems.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { forcedStops } from './forced-stops.ts'
import { limitKills } from './limit-kills.ts'
import { isStopOverdue, overdueStopText } from './overdue-stop.ts'
import { slotTasks, startWait } from './start-wait.ts'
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
import { placementOf, placementSummary, roomHolders } from './why-placement.ts'

export function whyTask(view: StoreView, task: Task, map: ClusterMap | undefined, options: WhyOptions): WhyJson {
  const service = view.get('service', task.serviceId)
  const slot = slotTasks(view, task)
  const placement = map && awaitsNode(task) ? placementOf(view, [task], map, options.nowMs) : undefined
  const waits = taskWaits(view, task, options.nowMs)
  const isDelayed = restartDelayEndMs(view, task, options.nowMs) !== undefined
  const because = [
    ...(placement ? [placementSummary(placement), ...roomHolders(view, task)] : []),
    ...(isDelayed && !isDown(view.get('node', task.nodeId)) ? [] : taskObstacles(view, task, options.nowMs)),
    ...missingPorts(service, task),
    ...slot.filter((one) => isStopOverdue(view, one, options.nowMs)).map((one) => overdueStopText(view, one)),
    ...(hasEnded(task) ? [afterEnd(view, service, task, slot, options.nowMs)] : []),
    ...(isDelayed && isBackingOff(task) ? [`it follows the ${ordinal(task.failures ?? 0)} failure in a row`] : []),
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

function nowText(view: StoreView, task: Task): string {
  const { state, timestamp } = task.status
  const error = errorOf(task)
  const where = task.nodeId ? ` on node ${nodeName(view, task.nodeId)}` : ''
  const wanted = isLive(task) ? '' : `, to be ${task.desiredState === 'remove' ? 'removed' : 'stopped'}`
  return `${state}${where} since ${timestamp}${hasEnded(task) ? '' : wanted}${error ? `: ${error}` : ''}`
}

/** Why a task that has not ended makes no progress. */
export function taskObstacles(view: StoreView, task: Task, nowMs: number): readonly string[] {
  if (hasEnded(task)) return []
  if (isUnknown(task))
    return [
      `told to stop: ${whyStopped(view, task)}`,
      'its node stopped answering; if the node returns and the task is healthy, the task may keep running',
    ]
  if (!isLive(task)) return [`told to stop: ${whyStopped(view, task)}`]
  const node = view.get('node', task.nodeId)
  const { state, message } = task.status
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
  const wait = startWait(view, task, nowMs)
  if (wait && (!hasNoNode(task) || replacesError(wait)))
    return [`it is ${waitText(wait)}`, ...waitDetails(service, task)]
  const isWithNode = compareTaskStates(state, 'running') < 0 && compareTaskStates(state, 'assigned') >= 0
  return isWithNode ? [`node ${nodeName(view, task.nodeId)} is working on it: ${message || state}`] : []
}

/** The ports that a running task has not opened. `taskObstacles` names those of a task that is still starting. */
function missingPorts(service: Service | undefined, task: Task): readonly string[] {
  if (!isRunning(task)) return []
  if (!isClosed(task)) return [listenWarning(task.status)].filter(Boolean)
  const state = service?.updateStatus?.State
  const isUnderWay = state === 'updating' || state === 'rollback_started'
  const { waitsFor, waitsForSlot } = service?.updateProgress ?? {}
  const isAwaited = isUnderWay && waitsFor === 'port' && waitsForSlot === slotKey(task)
  return [
    `it ${closedText(task)}${isAwaited ? `; the ${state === 'updating' ? 'update' : 'rollback'} waits for that port` : ''}`,
  ]
}

function waitDetails(service: Service | undefined, task: Task): readonly string[] {
  if (task.desiredState === 'ready') return [backoffText(service, task)].filter(Boolean)
  if (isClosed(task)) return [`it ${closedText(task)}, so it gets no traffic`]
  if (!task.status.isUnconfirmed || task.status.cause) return []
  return [
    `it has passed an early health check${task.mayServeEarly ? ' and gets traffic' : ''}, but waits for a regular one`,
  ]
}

/** The latest end of the task's wait, if it has one. A restart delay is named only here, and every other wait in `Because`. */
export function taskWaits(view: StoreView, task: Task, nowMs: number): readonly WhyWaitJson[] {
  const delayEndMs = restartDelayEndMs(view, task, nowMs)
  const Until = delayEndMs ? formatTime(delayEndMs) : startWait(view, task, nowMs)?.Until
  if (!Until) return []
  const what = `the ${hasEnded(task) ? 'replacement' : 'start'} of ${slotName(view, task)}`
  return [{ For: delayEndMs ? `${what} (restart delay)` : what, Until }]
}

/**
 * When the task's restart delay ends; undefined if it waits for none. A task without a node has such a delay too. A task that was rejected
 * during its delay is replaced only at the end of it.
 */
export function restartDelayEndMs(view: StoreView, task: Task, nowMs: number): number | undefined {
  if (task.desiredState !== 'ready' || isFromTheFuture(parseTime(task.meta.createdAt), nowMs)) return undefined
  const service = view.get('service', task.serviceId)
  if (hasEnded(task) && !(service && shouldRestart(service, task, slotTasks(view, task)))) return undefined
  const endMs = startsAtMs(service, task)
  return endMs > nowMs ? endMs : undefined
}

/** Which task has replaced or will replace the ended task, or why none will. */
function afterEnd(
  view: StoreView,
  service: Service | undefined,
  task: Task,
  slot: readonly Task[],
  nowMs: number,
): string {
  const successor = successorOf(view, task)
  if (successor) return `task ${successor.id} replaced it`
  if (!service) return 'it is not replaced: its service was removed'
  const other = slot.find(isRunning)
  if (other) return `task ${other.id} runs in its place`
  if (task.desiredState === 'remove') return `it is not replaced: ${whyStopped(view, task)}`
  if (isJob(asJob(service).spec) && task.status.state === 'complete') return 'it is not replaced: the job is complete'
  const run = service.runs?.history.find(({ iteration }) => iteration === (task.jobIteration ?? 0))
  if (run?.outcome) return `it is not replaced: run ${run.number} has ended (${run.outcome})`
  if (restartDelayEndMs(view, task, nowMs)) return 'the restart supervisor will replace it'
  if (shouldRestart(service, task, slot)) return 'the restart supervisor is about to replace it'
  return `it is not replaced: ${noRestartText(task)}`
}

/** Why the restart policy does not restart the task, as a text for users. */
export function noRestartText(task: Task): string {
  if (stopsServers(task)) return 'a step for which a database server stops gets one attempt'
  const { condition, maxAttempts, windowMs } = restartSettings(task.spec)
  if (condition === 'none') return 'the restart condition is none'
  if (condition === 'on-failure' && task.status.state === 'complete') {
    return 'it ended successfully, and the restart condition is on-failure'
  }
  const within = windowMs > 0 ? ` within ${windowMs / 1000} s` : ''
  return `the restart policy allows ${countText(maxAttempts, 'restart')}${within}, and they are used up`
}
