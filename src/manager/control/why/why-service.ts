// `swarmctl why` for a service: how many of its tasks run, why the others do not, the state of its update, and the last
// events.

import { failureHint, taskWait } from '../../../api/convergence/slot-condition.ts'
import type { Service, Task } from '../../../api/objects.ts'
import { restartsText } from '../../../api/observe/own-restarts.ts'
import { causeLine } from '../../../api/observe/task-cause.ts'
import { replacesError, type TaskWait, waitText } from '../../../api/observe/task-wait.ts'
import type { WhyJson, WhyWaitJson } from '../../../api/observe/why.ts'
import { projectCommand } from '../../../api/projects/project-command.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { hasEarlyTraffic } from '../../../api/tasks/early-health.ts'
import { closedText, isClosed, listenWarning } from '../../../api/tasks/listening.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { scheduleProblem, scheduleWarnings } from '../../cron/schedule-checks.ts'
import { closedPortLines } from '../../diagnosis/closed-ports.ts'
import { externalObstacles } from '../../diagnosis/external-obstacles.ts'
import { forcedStops } from '../../diagnosis/forced-stops.ts'
import { unknownHost } from '../../diagnosis/host-reports.ts'
import { limitKills } from '../../diagnosis/limit-kills.ts'
import { isStopOverdue, overdueStopText } from '../../diagnosis/overdue-stop.ts'
import { startWait } from '../../diagnosis/start-wait.ts'
import {
  endText,
  errorOf,
  lastFailure,
  newestEvents,
  newestTasks,
  restartCause,
  slotName,
  taskEvents,
  type WhyOptions,
} from '../../diagnosis/why-history.ts'
import { placementOf, placementSummary, roomHolders } from '../../diagnosis/why-placement.ts'
import { noRestartText, restartDelayEndMs, taskObstacles, taskWaits } from '../../diagnosis/why-task.ts'
import type { ClusterMap } from '../../placement/cluster-map.ts'
import { limitedPortLines } from '../../problems/closed-ports.ts'
import { lateWriteLines } from '../../problems/late-write-hints.ts'
import { refusedHosts } from '../../problems/refused-hosts.ts'
import { type EvaluatedSlot, isLoop, loopText, slotConditions } from '../../problems/slot-conditions.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { asJob } from '../../tasks/job-runs.ts'
import { shouldRestart } from '../../tasks/restart-policy.ts'
import { isGlobal, isJob, jobSize, replicas } from '../../tasks/service-settings.ts'
import { awaitsNode, hasEnded, hasNoNode, isLive, isOlder, isRunning, isStarting, newest } from '../../tasks/slots.ts'
import { copyByLabels } from '../../tasks/stack-copies.ts'
import { volumeLines } from '../../volumes/advice/problems.ts'
import { volumeWaitReason } from '../../volumes/placement/task-wait-lines.ts'
import { whyRoutes } from '../routes/routes.ts'
import { failoverLine } from '../services/failover-line.ts'
import { jobSummaryJson } from '../services/job-json.ts'
import { rebalanceStatus } from '../services/rebalance.ts'
import { roleLine } from '../services/role-line.ts'
import { unresumedLines } from '../services/unresumed.ts'
import { updateAccount, updateEvents } from './why-update.ts'

const MAX_WAITS = 4
const MAX_LINES = 4
/** The task's error, or the line about its traffic, names such a wait too, and with more detail. */
const CONTAINER_WAITS: readonly TaskWait['For'][] = ['health-check', 'listener', 'database-server']

export function whyService(
  view: StoreView,
  service: Service,
  map: ClusterMap | undefined,
  options: WhyOptions,
): WhyJson {
  const { nowMs, limit } = options
  const tasks = view.tasksOfService(service.id)
  const slots = slotConditions(view, service, nowMs).toSorted((a, b) => a.task.slot - b.task.slot)
  const update = updateAccount(view, service, tasks, nowMs)
  const job = jobAccount(view, service, nowMs)
  const waiting = tasks.filter(awaitsNode)
  const placement = map && placementOf(view, waiting, map, nowMs)
  const toldByError = waiting.filter((task) => !replacesError(startWait(view, task, nowMs)))
  const because = [
    ...(service.problem ? [service.problem.message] : []),
    ...externalObstacles(view, service).map(({ Summary, Advice }) => `${Summary}. ${Advice}`),
    ...(placement
      ? [
          `${waiting.length} of its tasks ${waiting.length === 1 ? 'waits' : 'wait'} for a node; ${placementSummary(placement)}`,
          ...roomHolders(view, newest(waiting)!),
        ]
      : []),
    ...toldByError
      .filter((task) => ['volume', 'volume-move'].includes(taskWait(task, nowMs)?.For ?? ''))
      .slice(0, MAX_LINES)
      .map((task) => volumeWaitReason(view, task, nowMs)),
    ...toldByError
      .filter((task) => taskWait(task, nowMs)?.For === 'services')
      .slice(0, 1)
      .map(({ status }) => status.error),
    ...few(
      tasks.filter((task) => isStopOverdue(view, task, nowMs)),
      (task) => overdueStopText(view, task),
    ),
    ...unknownHost(view, service).map(({ Summary, Advice }) => `${Summary}. ${Advice}`),
    ...[refusedHosts(view).get(service.id) ?? []].flat(),
    ...job.because,
    ...update.because,
    ...rebalancing(view, service, nowMs),
    ...loops(view, slots),
    ...starting(view, tasks, nowMs),
    ...restarting(view, slots, nowMs),
    ...few(
      tasks.filter((task) => isLive(task) && task.status.restarts),
      (task) => `${slotName(view, task)} was ${restartsText(task.status.restarts)}`,
    ),
    ...few(limitKills(view, tasks), (line) => line),
    ...closedPortLines(tasks, nowMs),
    ...hints(slots),
    ...restartedByNode(view, slots, nowMs),
    ...draining(view, slots, nowMs),
    ...whyTraffic(view, tasks).slice(0, MAX_LINES),
    ...resting(view, asJob(service), slots),
    ...whyRoutes(view, service, nowMs),
    ...few(limitedPortLines(view, service), (line) => line),
    ...volumes(view, service, nowMs),
    ...few(lateWriteLines(view, service), (line) => line),
    ...forcedStops(view, tasks),
    ...[roleLine(view, service.spec) ?? [], failoverLine(view, service.spec) ?? []].flat(),
    ...unresumedLines(view, service),
    ...closedCopy(view, service),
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
    Now: job.now ?? nowText(asJob(service), tasks, slots),
    Because: because,
    Waits: waits,
    ...(placement ? { Placement: placement } : {}),
    ...lastFailure(tasks, (task) => slotName(view, task)),
    History: newestEvents(events, limit),
  }
}

function nowText(service: Service, tasks: readonly Task[], slots: readonly EvaluatedSlot[]): string {
  const running = slots.filter(({ serving }) => serving).length
  const { updateStatus } = service
  const update = updateStatus ? `; ${updateStatus.Message || updateStatus.State}` : ''
  const host = externalHost(service.spec)
  if (host) return `stands for ${host} outside the cluster`
  const compose = projectCommand('compose', service.spec.Labels?.[STACK_LABEL])
  if (service.stopped) return `stopped since ${service.stopped.since}; \`${compose} start\` starts it${update}`
  if (isJob(service.spec)) {
    const iteration = service.jobStatus?.iteration ?? 0
    const done = tasks.filter(
      (task) => (task.jobIteration ?? 0) === iteration && task.status.state === 'complete',
    ).length
    const wanted = isGlobal(service.spec) ? 'one on each node' : `${jobSize(service.spec).totalCompletions}`
    return `${done} completed of ${wanted}, ${running} running`
  }
  const wanted = isGlobal(service.spec) ? 'one on each node that may run it' : `${replicas(service.spec)}`
  return `${running} running of ${wanted}${update}`
}

/** A program sees only "connection refused", or a name that does not resolve. */
function closedCopy(view: StoreView, { spec: { Labels } }: Service): readonly string[] {
  if (copyByLabels(wholeView(view), Labels)?.AllowsOutside !== false) return []
  return [
    `its stack ${Labels?.[STACK_LABEL]} is a copy, whose tasks reach no address and resolve no name outside it; deploy it with --allow-outside to allow that`,
  ]
}

/** The lines about the service's volumes. Volumes with more to report come first, because only the first few are shown. */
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

/** One line for each task that is on its way to `running`. A wait for a turn only follows another, so it comes last. */
function starting(view: StoreView, tasks: readonly Task[], nowMs: number): readonly string[] {
  const starts = tasks.filter(isStarting).flatMap((task) => {
    const wait = startWait(view, task, nowMs)
    const text = startText(task, wait)
    return text === '' ? [] : [{ task, text, isTurn: wait?.For === 'turn' }]
  })
  return few(
    starts.sort((a, b) => Number(a.isTurn) - Number(b.isTurn) || a.task.slot - b.task.slot),
    ({ task, text }) => `${slotName(view, task)} is ${text}`,
  )
}

/** '' if other lines say it all: those about the tasks without a node, the task's traffic, or its restart delay. */
function startText(task: Task, wait: TaskWait | undefined): string {
  if (hasNoNode(task)) return wait && replacesError(wait) ? waitText(wait) : ''
  const error = errorOf(task)
  if (!wait || wait.For === 'restart-delay' || (CONTAINER_WAITS.includes(wait.For) && (error || trafficText(task))))
    return error && `${task.status.state}: ${error}`
  return [waitText(wait), error].filter(Boolean).join(': ')
}

function loops(view: StoreView, slots: readonly EvaluatedSlot[]): readonly string[] {
  return few(slots.filter(isLoop), (loop) => {
    const now = loop.recoversAtMs === undefined ? '' : '; its new task has not run for long yet'
    return `${slotName(view, loop.task)} keeps failing (${loop.series.times} times in a row): ${loopText(loop)}${now}`
  })
}

/** The line about a crash loop has the error already, so such a slot gets none here. */
function restarting(view: StoreView, slots: readonly EvaluatedSlot[], nowMs: number): readonly string[] {
  const isRestarted = (task: Task): boolean =>
    hasEnded(task)
      ? restartDelayEndMs(view, task, nowMs) !== undefined
      : isLive(task) && task.status.state !== 'running' && task.origin?.kind === 'restart'
  return few(
    slots.filter((slot) => !slot.serving && !isLoop(slot) && isRestarted(slot.task)),
    ({ task }) =>
      `${slotName(view, task)} is being restarted: ${hasEnded(task) ? endText(task) : restartCause(view, task)}`,
  )
}

/** Advice about the failures in these slots. A failure is left out if a newer task of its slot is serving. */
function hints(slots: readonly EvaluatedSlot[]): ReadonlySet<string> {
  const open = slots.filter(({ serving, ended }) => ended && (!serving || isOlder(serving, ended)))
  return new Set(open.flatMap(({ ended }) => failureHint(ended) ?? []))
}

/** `whyTraffic` explains the other tasks that are not ready. */
function restartedByNode(view: StoreView, slots: readonly EvaluatedSlot[], nowMs: number): readonly string[] {
  const tasks = slots
    .map(({ task }) => task)
    .filter((task) => isRunning(task) && task.status.isNotReady && task.status.restartPhase)
  return few(
    tasks,
    (task) =>
      `${slotName(view, task)}: ${[...taskObstacles(view, task, nowMs), errorOf(task)].filter(Boolean).join(': ')}`,
  )
}

function draining(view: StoreView, slots: readonly EvaluatedSlot[], nowMs: number): readonly string[] {
  const tasks = slots
    .flatMap(({ serving }) => serving ?? [])
    .filter(({ nodeId, leaving }) => leaving?.waitsFor || view.get('node', nodeId)?.spec.Availability === 'drain')
  return few(tasks, (task) => `${slotName(view, task)}: ${taskObstacles(view, task, nowMs).join('; ')}`)
}

/** Lines about the slots whose tasks the restart policy no longer restarts. */
function resting(view: StoreView, service: Service, slots: readonly EvaluatedSlot[]): readonly string[] {
  if (isJob(service.spec)) return []
  const rests = ({ task, tasks, serving }: EvaluatedSlot) =>
    !serving && hasEnded(task) && !shouldRestart(service, task, tasks)
  return few(slots.filter(rests), ({ task }) => {
    const error = errorOf(task)
    return `${slotName(view, task)} ${task.status.state}${error ? ` (${error})` : ''} and is not restarted: ${noRestartText(task)}`
  })
}

function few<T>(all: readonly T[], line: (one: T) => string): readonly string[] {
  const lines = all.slice(0, MAX_LINES).map(line)
  return all.length > MAX_LINES ? [...lines, `and ${all.length - MAX_LINES} more`] : lines
}

// Says why a started task gets no traffic, or why it gets traffic although it may be unable to serve it.

export function whyTraffic(view: StoreView, tasks: readonly Task[]): readonly string[] {
  return tasks
    .filter((task) => isLive(task) && trafficText(task) !== '')
    .map((task) => `${slotName(view, task)} is ${trafficText(task)}`)
}

function trafficText(task: Task): string {
  const { status } = task
  const { state, isNotReady, cause } = status
  const warning = isClosed(task) ? `the task ${closedText(task)}` : listenWarning(status)
  if (isNotReady && !status.restartPhase)
    return `not ready, and gets no traffic: ${causeLine(cause, 'with-output') || 'its health check fails'}`
  const traffic =
    state === 'starting' && !hasEarlyTraffic(task)
      ? 'no traffic'
      : isClosed(task)
        ? 'traffic only if no other task serves'
        : 'traffic'
  if (warning !== '') return `${state}, and gets ${traffic}: ${warning}`
  if (state === 'starting' && !cause && status.isUnconfirmed)
    return `starting, and gets ${traffic}: it has passed an early health check, but waits for a regular one`
  return ''
}

// What `swarmctl why` adds for a job: its schedule, its last run and its next one.

export interface JobAccount {
  /** between two runs: the text that is shown instead of the number of running tasks */
  readonly now?: string | undefined
  readonly because: readonly string[]
  readonly waits: readonly WhyWaitJson[]
}

function jobAccount(view: StoreView, service: Service, nowMs: number): JobAccount {
  const problem = service.problem ? undefined : scheduleProblem(view, service.spec)
  const notes = [...(problem ? [problem] : []), ...scheduleWarnings(view, service.spec)]
  if (!service.schedule) return { because: notes, waits: [] }
  const { Name, Schedule, TimeZone, Next, PausedBy, CopyOf, Runs } = jobSummaryJson(view, service, nowMs)
  const { waitingMs } = service.schedule
  const because = [
    Schedule === undefined ? 'its schedule is switched off' : `its schedule is ${Schedule} (${TimeZone})`,
    ...(CopyOf === undefined
      ? []
      : [`it is paused, because its stack is a copy of ${CopyOf}: \`swarmctl job run ${Name}\` starts one run`]),
    ...(PausedBy === undefined ? [] : [`${PausedBy} has paused it: \`swarmctl job resume ${Name}\` ends the pause`]),
    ...Runs.map(({ Number: number, State, Started, Ended, Reason }) => {
      const how = Ended ? `${State} at ${Ended}` : `runs since ${Started}`
      return `run ${number} ${how}${Reason ? `: ${Reason}` : ''}`
    }),
    ...(waitingMs === undefined ? [] : [`the run that was due at ${formatTime(waitingMs)} waits for the previous one`]),
    ...notes,
  ]
  return {
    now: service.jobStatus?.isIdle && (Next ? `runs next at ${Next}` : 'no run is planned'),
    because,
    waits: Next ? [{ For: 'its next run', Until: Next }] : [],
  }
}
