// Starts the runs of scheduled jobs, and records how runs end. Each decision is one update of the service, which holds the last handled due
// time, the history of runs and the job's iteration together. So a new leader neither repeats a run nor loses one. The orchestrator then
// creates the tasks. The controller's keys are service ids.

import type { Service } from '../../api/objects.ts'
import { CodedError } from '../../lib/errors.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { limitText } from '../../lib/time/no-progress.ts'
import { nextDueMs } from '../cron/due-times.ts'
import { type RunEnd, withEndedRun, withoutTemplate, withRun } from '../cron/run-history.ts'
import { scheduleProblem } from '../cron/schedule-checks.ts'
import { isScheduled, type Schedule, scheduleOf } from '../cron/schedule-of.ts'
import { settleDueTimes, withoutWaiting, withState } from '../cron/settle-due-times.ts'
import { withSchedule } from '../cron/with-schedule.ts'
import { type Controller, type Decision, NOTHING, type Problem, type ReconcileContext } from '../loop/controller.ts'
import { serviceProblem } from '../loop/service-problem.ts'
import { isFromTheFuture, startOfWatch } from '../loop/waits.ts'
import { isRehearsal } from '../store/is-rehearsal.ts'
import { type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { asJob, openRun } from '../tasks/job-runs.ts'
import { silentJobExtraMs } from '../tasks/silent-job.ts'
import { hasEnded, isLive, mayRun } from '../tasks/slots.ts'
import { copyByLabels } from '../tasks/stack-copies.ts'
import { waitsForVolume } from '../volumes/moves/gathering.ts'
import { excludedData } from '../volumes/placement/excluded-data.ts'
import { deployedRun, hasWorkingTask, runResult, silenceEndMs, tasksOfIteration } from './run-result.ts'

/** Wake up at least this often, because timers do not notice when the wall clock is set. */
const CLOCK_CHECK_MS = 30_000
/** Time for a node to report its tasks after it has found a new leader. */
const REPORT_MS = 5_000

interface Times extends Pick<ReconcileContext, 'nowMs' | 'steadySinceMs'> {
  /** When the run's nodes will have reported to this leader. The run cannot time out earlier, because it may already have ended. */
  readonly reportedMs: number
}

export class ScheduleController implements Controller {
  readonly name = 'schedules'
  readonly #clockCheckMs: number
  /** ids of the services that wait for the end of a run */
  readonly #waiting = new Set<string>()
  /**
   * By service id, for runs that began under an earlier leader: the time by which their nodes will have reported to this leader. It is
   * Infinity while one of these nodes has not reconnected.
   */
  readonly #reportedMs = new Map<string, number>()

  constructor(clockCheckMs = CLOCK_CHECK_MS) {
    this.#clockCheckMs = clockCheckMs
  }

  start(view: StoreView): Iterable<string> {
    this.#waiting.clear()
    this.#reportedMs.clear()
    for (const service of view.list('service')) if (openRun(service)) this.#reportedMs.set(service.id, Infinity)
    return concerned(view)
  }

  *affected({ old, new: next, id }: StoreEvent, view: StoreView): Iterable<string> {
    if (next?.kind === 'service') {
      if (concerns(view, next)) yield id
    } else if (old?.kind === 'task' && this.#waiting.has(old.serviceId)) {
      if (next?.kind !== 'task' || hasEnded(next) || !isLive(next) || waitsForVolume(next)) yield old.serviceId
    } else if (old?.kind === 'node') yield* this.#waiting
    else if (next?.kind === 'cluster') yield* concerned(view)
  }

  reconcile(view: StoreView, id: string, { nowMs, steadySinceMs }: ReconcileContext): Decision {
    this.#waiting.delete(id)
    const service = view.get('service', id)
    const reportedMs = this.#reportedBy(view, id, nowMs)
    if (!service) return NOTHING
    const schedule = scheduleOf(view, service.spec)
    const next = decided(view, service, schedule, { nowMs, steadySinceMs, reportedMs })
    if (next !== service) return { transactions: [[updateTo(next)]] }
    const open = openRun(service)
    if (open || service.schedule?.waitingMs !== undefined) this.#waiting.add(id)
    const silentMs = open && silenceEndMs(view, service, nowMs)
    if (!schedule) return { transactions: [], requeueAtMs: silentMs }
    const limitMs = Math.max((open?.startedMs ?? Infinity) + (timeLimitMs(view, service) ?? Infinity), reportedMs)
    const requeueAtMs = Math.min(nextRunMs(service, schedule, nowMs) ?? Infinity, limitMs, nowMs + this.#clockCheckMs)
    return { transactions: [], requeueAtMs: Math.min(requeueAtMs, silentMs ?? Infinity) }
  }

  report(
    view: StoreView,
    id: string,
    problem: Problem | undefined,
    { nowMs }: ReconcileContext,
  ): Transaction | undefined {
    return serviceProblem(view.get('service', id), this.name, problem, nowMs)
  }

  #reportedBy(view: StoreView, id: string, nowMs: number): number {
    const service = view.get('service', id)
    const open = service && openRun(service)
    const knownMs = this.#reportedMs.get(id)
    if (!open || knownMs === undefined) {
      this.#reportedMs.delete(id)
      return 0
    }
    const isAwaited = tasksOfIteration(view, service, open.iteration).some(
      (task) => !hasEnded(task) && view.get('node', task.nodeId)?.status.state === 'unknown',
    )
    const reportedMs = isAwaited ? Infinity : Math.min(knownMs, nowMs + REPORT_MS)
    this.#reportedMs.set(id, reportedMs)
    return reportedMs
  }
}

/** When the job's next run is due; undefined while the job is paused or stopped. */
export function nextRunMs(
  { schedule: state, stopped }: Service,
  schedule: Schedule,
  nowMs: number,
): number | undefined {
  return state?.pausedBy === undefined && !stopped
    ? nextDueMs(schedule, Math.max(nowMs, state?.settledMs ?? 0))
    : undefined
}

function concerned(view: StoreView): readonly string[] {
  return view.list('service').flatMap((service) => (concerns(view, service) ? service.id : []))
}

function concerns(view: StoreView, service: Service): boolean {
  return service.schedule !== undefined || openRun(service) !== undefined || isScheduled(view, service.spec)
}

/** Returns the service after its passed due times were handled; the same object if nothing changes. */
function decided(view: StoreView, service: Service, schedule: Schedule | undefined, times: Times): Service {
  const { nowMs } = times
  if (!schedule) return withRunEvaluated(view, switchedOff(service), times)
  if (!service.schedule) return withKey(view, withSchedule(view, service, service), schedule, nowMs)
  if (isRehearsal(view) && service.schedule.pausedBy === undefined)
    return withState(service, { pausedBy: 'the rehearsal' })
  const evaluated = withRunEvaluated(view, withDeployedRun(view, withKey(view, service, schedule, nowMs), nowMs), times)
  if (copyByLabels(view, service.spec.Labels)) return evaluated
  const isBusy = hasWorkingTask(view, service) || silenceEndMs(view, service, nowMs) !== undefined
  return settleDueTimes(evaluated, schedule, { nowMs, isBusy })
}

/**
 * Handles a job whose schedule no longer applies, because the cluster has stopped reading swarm-cronjob's labels. The service stays an idle
 * job until its next update, because as an ordinary service it would start at once.
 */
function switchedOff(service: Service): Service {
  return service.schedule?.key
    ? withState(withoutWaiting(service, 'its schedule was switched off'), { key: '' })
    : service
}

/**
 * Records a new or changed schedule in the service's state. The schedule counts from the time when it was stored, so earlier due times are
 * not caught up on.
 * @throws {CodedError} INVALID_ARGUMENT for an invalid schedule that was stored before the cluster began to read its label
 */
function withKey(view: StoreView, service: Service, schedule: Schedule, nowMs: number): Service {
  const key = `${schedule.zone} ${schedule.expression.text}`
  if (service.schedule?.key === key) return service
  const problem = scheduleProblem(view, service.spec)
  if (problem !== undefined) throw new CodedError('INVALID_ARGUMENT', problem)
  const writtenMs = Math.max(...[service, view.cluster() ?? service].map(({ meta }) => parseTime(meta.updatedAt)))
  return withState(service, { key, settledMs: Math.max(service.schedule?.settledMs ?? 0, Math.min(writtenMs, nowMs)) })
}

/** Adds the run that a deployment has started to the job's history. Such a run exists if the job has just got its first schedule. */
function withDeployedRun(view: StoreView, service: Service, nowMs: number): Service {
  const run = deployedRun(view, service, nowMs)
  if (!run) return service
  const recorded = withRun(service, run)
  return run.outcome ? { ...withoutTemplate(recorded), jobStatus: { ...service.jobStatus!, isIdle: true } } : recorded
}

function timeLimitMs(view: StoreView, service: Service): number | undefined {
  const limitMs = scheduleOf(view, asJob(service).spec)?.timeoutMs
  if (limitMs === undefined) return undefined
  return limitMs + silentJobExtraMs(tasksOfIteration(view, service, service.jobStatus?.iteration))
}

/** A scheduled run does not wait for a user: it fails, so that it is reported, and holds up no later run. */
function exclusionFailure(view: StoreView, service: Service): RunEnd | undefined {
  const tasks = service.schedule ? tasksOfIteration(view, service, service.jobStatus?.iteration) : []
  const waiting = tasks.some(mayRun) ? undefined : tasks.find(waitsForVolume)
  const excluded = waiting && excludedData(view, waiting)
  return excluded?.needsUser ? { outcome: 'failed', reason: excluded.text } : undefined
}

function withRunEvaluated(view: StoreView, service: Service, times: Times): Service {
  const { nowMs, reportedMs } = times
  const open = openRun(service)
  if (!open) return service
  if (open.iteration !== service.jobStatus?.iteration)
    return withEndedRun(service, { outcome: 'stopped', reason: 'the job was deployed again' }, nowMs)
  const result = runResult(view, service, nowMs) ?? exclusionFailure(view, service)
  if (result) return withEndedRun(service, result, nowMs)
  const { startedMs = nowMs } = open
  const timeoutMs = timeLimitMs(view, service)
  if (timeoutMs === undefined) return service
  if (isFromTheFuture(startedMs, nowMs) || startOfWatch(startedMs, timeoutMs, times) !== startedMs) {
    // Restart the time limit, because with a wrong clock it would expire hours late, or at once.
    const history = service.runs!.history.map((run) => (run === open ? { ...run, startedMs: nowMs } : run))
    return { ...service, runs: { ...service.runs!, history } }
  }
  if (nowMs < Math.max(startedMs + timeoutMs, reportedMs)) return service
  const reason = `its time limit is ${limitText(timeoutMs)}`
  return withEndedRun(service, { outcome: 'timed out', reason }, nowMs)
}
