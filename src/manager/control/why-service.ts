// `swarmctl why` for a service: how many of its tasks run, why the others do not, the state of its update, and the last
// events.

import type { Service, Task } from '../../api/objects.ts'
import { isVolumeWait } from '../../api/volumes/json.ts'
import type { WhyJson } from '../../api/why.ts'
import { asJob } from '../orchestrator/job-runs.ts'
import { shouldRestart } from '../orchestrator/restart-policy.ts'
import { isGlobal, isJob, jobSize, replicas } from '../orchestrator/service-settings.ts'
import { hasEnded, isLive, isRunning, newest, slotsOf } from '../orchestrator/slots.ts'
import type { ClusterMap } from '../scheduler/cluster-map.ts'
import type { StoreView } from '../store/types.ts'
import { volumeLines } from '../volumes/problems.ts'
import { rebalanceStatus } from './rebalance.ts'
import { whyRoutes } from './routes.ts'
import { errorOf, lastFailure } from './why-failure.ts'
import { newestEvents, newestTasks, slotName, taskEvents, type WhyOptions } from './why-history.ts'
import { jobAccount } from './why-job.ts'
import { awaitsNode, placementOf, placementSummary } from './why-placement.ts'
import { restText, taskWaits } from './why-task.ts'
import { updateAccount, updateEvents } from './why-update.ts'

const MAX_WAITS = 4
const MAX_LINES = 4

export function whyService(
  view: StoreView,
  service: Service,
  map: ClusterMap | undefined,
  options: WhyOptions,
): WhyJson {
  const { nowMs, limit } = options
  const tasks = view.tasksOfService(service.id)
  const update = updateAccount(view, service, tasks, nowMs)
  const job = jobAccount(view, service, nowMs)
  const waiting = tasks.filter(awaitsNode)
  const placement = map && placementOf(view, waiting, map)
  const because = [
    ...(service.problem ? [service.problem.message] : []),
    ...(placement
      ? [
          `${waiting.length} of its tasks ${waiting.length === 1 ? 'waits' : 'wait'} for a node; ${placementSummary(placement)}`,
        ]
      : []),
    ...waiting
      .map(({ status }) => status.error)
      .filter(isVolumeWait)
      .slice(0, MAX_LINES),
    ...job.because,
    ...update.because,
    ...rebalancing(view, service, nowMs),
    ...failing(view, tasks),
    ...(update.because.length > 0 ? [] : unchecked(view, tasks)),
    ...resting(view, asJob(service), tasks),
    ...whyRoutes(view, service, nowMs),
    ...volumes(view, service, nowMs),
  ]
  const waits = [
    ...job.waits,
    ...update.waits,
    ...tasks.flatMap((task) => taskWaits(view, task, nowMs)).slice(0, MAX_WAITS),
  ]
  const events = [...updateEvents(service), ...newestTasks(tasks, limit).flatMap((task) => taskEvents(view, task))]
  return {
    Kind: 'service',
    ID: service.id,
    Name: service.spec.Name ?? '',
    Now: job.now ?? nowText(asJob(service), tasks),
    Because: because,
    Waits: waits,
    ...(placement ? { Placement: placement } : {}),
    ...lastFailure(tasks, (task) => slotName(view, task)),
    History: newestEvents(events, limit),
  }
}

function nowText(service: Service, tasks: readonly Task[]): string {
  const running = tasks.filter(isRunning).length
  const { updateStatus } = service
  const update = updateStatus ? `; ${updateStatus.Message || updateStatus.State}` : ''
  if (isJob(service.spec)) {
    const iteration = service.jobStatus?.iteration ?? 0
    const done = tasks.filter(
      (task) => (task.jobIteration ?? 0) === iteration && task.status.state === 'complete',
    ).length
    const runs = tasks.filter((task) => isLive(task) && task.status.state === 'running').length
    const wanted = isGlobal(service.spec) ? 'one on each node' : `${jobSize(service.spec).totalCompletions}`
    return `${done} completed of ${wanted}, ${runs} running`
  }
  const wanted = isGlobal(service.spec) ? 'one on each node that may run it' : `${replicas(service.spec)}`
  return `${running} running of ${wanted}${update}`
}

/** Volumes with something to report come first. */
function volumes(view: StoreView, { spec }: Service, nowMs: number): readonly string[] {
  const lines = view.volumesOfService(spec.Name ?? '').map((volume) => volumeLines(view, volume, nowMs))
  return lines
    .sort((a, b) => b.length - a.length)
    .slice(0, MAX_LINES)
    .flat()
}

/** The state of the rebalancing, or why it stopped early. */
function rebalancing(view: StoreView, service: Service, nowMs: number): readonly string[] {
  const [run] = rebalanceStatus(view, [service], nowMs)
  if (!run || run.State === 'completed') return []
  const { Cause, Planned, Done, UnderWay, Message, EndedAt } = run
  if (run.State === 'stopped')
    return [`its rebalancing was stopped at ${EndedAt} after ${Done} of ${Planned} moves: ${Message}`]
  const moves = UnderWay.slice(0, MAX_LINES).map(
    ({ Task, TaskID, From, To, Stage }) =>
      `${Task} from ${From.Hostname || From.ID} to ${To.Hostname || To.ID} (task ${TaskID}: ${Stage})`,
  )
  const waits = Message ? [`it waits: ${Message}`] : []
  return [[`it is being rebalanced as ${Cause}: ${Done} of ${Planned} tasks moved`, ...moves, ...waits].join('; ')]
}

/** Slots whose tasks keep failing, with the last failure of each. */
function failing(view: StoreView, tasks: readonly Task[]): readonly string[] {
  const restarted = tasks.filter((task) => isLive(task) && !isRunning(task) && task.origin?.kind === 'restart')
  const lines = restarted
    .slice(0, MAX_LINES)
    .map((task) => `${slotName(view, task)} is being restarted: ${task.origin?.detail ?? ''}`)
  return restarted.length > MAX_LINES ? [...lines, `and ${restarted.length - MAX_LINES} more`] : lines
}

/** Tasks that do not count as running, because their health check has not succeeded yet. */
function unchecked(view: StoreView, tasks: readonly Task[]): readonly string[] {
  const starting = tasks.filter((task) => isLive(task) && task.status.state === 'starting' && task.status.cause)
  const lines = starting.slice(0, MAX_LINES).map((task) => `${slotName(view, task)} is starting: ${errorOf(task)}`)
  return starting.length > MAX_LINES ? [...lines, `and ${starting.length - MAX_LINES} more`] : lines
}

/** Slots whose tasks are not restarted any more. */
function resting(view: StoreView, service: Service, tasks: readonly Task[]): readonly string[] {
  if (isJob(service.spec)) return []
  const byNode = isGlobal(service.spec)
  const place = (task: Task) => (byNode ? task.nodeId : task.slot)
  const served = new Set(tasks.filter((task) => isLive(task) && !hasEnded(task)).map(place))
  const left = tasks.filter((task) => !served.has(place(task)))
  const resting = slotsOf(left, byNode).flatMap((slot) => {
    const last = newest(slot.tasks)
    const rests = last !== undefined && hasEnded(last) && last.desiredState !== 'remove'
    return rests && !shouldRestart(service, last, slot.tasks) ? [last] : []
  })
  const lines = resting.slice(0, MAX_LINES).map((task) => {
    const { state } = task.status
    const error = errorOf(task)
    return `${slotName(view, task)} ${state}${error ? ` (${error})` : ''} and is not restarted: ${restText(task)}`
  })
  return resting.length > MAX_LINES ? [...lines, `and ${resting.length - MAX_LINES} more`] : lines
}
