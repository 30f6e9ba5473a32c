// Starts the runs of scheduled jobs, and records how runs end. Each decision is one update of the service, which holds the settled due times,
// the history and the iteration together: so a new leader neither repeats a run nor loses one. The orchestrator then creates the tasks.
// The controller's keys are service ids.

import type { Service } from '../../api/objects.ts'
import { parseTime } from '../../lib/clock.ts'
import { CodedError } from '../../lib/errors.ts'
import { limitText } from '../../lib/standstill.ts'
import { type Controller, type Decision, NOTHING, type Problem, type ReconcileContext } from '../loop/controller.ts'
import { serviceProblem } from '../loop/service-problem.ts'
import { isFromTheFuture } from '../loop/waits.ts'
import { openRun } from '../orchestrator/job-runs.ts'
import { hasEnded, isLive } from '../orchestrator/slots.ts'
import type { StoreEvent, StoreView, Transaction } from '../store/types.ts'
import { nextDueMs } from './due-times.ts'
import { withEndedRun, withRun } from './run-history.ts'
import { deployedRun, hasWorkingTask, runResult } from './run-result.ts'
import { scheduleProblem } from './schedule-checks.ts'
import { isScheduled, type Schedule, scheduleOf } from './schedule-of.ts'
import { settleDueTimes, withState } from './settle-due-times.ts'
import { withSchedule } from './with-schedule.ts'

/** Timers do not follow the wall clock when it is set. */
const CLOCK_CHECK_MS = 30_000

export class ScheduleController implements Controller {
  readonly name = 'schedules'
  readonly #clockCheckMs: number
  /** ids of the services that wait for the end of a run */
  readonly #waiting = new Set<string>()

  constructor(clockCheckMs = CLOCK_CHECK_MS) {
    this.#clockCheckMs = clockCheckMs
  }

  start(view: StoreView): Iterable<string> {
    this.#waiting.clear()
    return concerned(view)
  }

  *affected({ old, new: next, id }: StoreEvent, view: StoreView): Iterable<string> {
    if (next?.kind === 'service') {
      if (concerns(view, next)) yield id
    } else if (old?.kind === 'task' && this.#waiting.has(old.serviceId)) {
      if (next?.kind !== 'task' || hasEnded(next) || !isLive(next)) yield old.serviceId
    } else if (old?.kind === 'node') yield* this.#waiting
    else if (next?.kind === 'cluster') yield* concerned(view)
  }

  reconcile(view: StoreView, id: string, { nowMs }: ReconcileContext): Decision {
    this.#waiting.delete(id)
    const service = view.get('service', id)
    if (!service) return NOTHING
    const schedule = scheduleOf(view, service.spec)
    const next = decided(view, service, schedule, nowMs)
    if (next !== service)
      return { transactions: [[{ kind: 'update', object: next, expectedVersion: service.meta.version }]] }
    const open = openRun(service)
    if (open || service.schedule?.waitingMs !== undefined) this.#waiting.add(id)
    if (!schedule) return NOTHING
    const limitMs = (open?.startedMs ?? Infinity) + (schedule.timeoutMs ?? Infinity)
    const requeueAtMs = Math.min(nextRunMs(service, schedule, nowMs) ?? Infinity, limitMs, nowMs + this.#clockCheckMs)
    return { transactions: [], requeueAtMs }
  }

  report(
    view: StoreView,
    id: string,
    problem: Problem | undefined,
    { nowMs }: ReconcileContext,
  ): Transaction | undefined {
    return serviceProblem(view.get('service', id), this.name, problem, nowMs)
  }
}

/** undefined while the job is paused */
export function nextRunMs({ schedule: state }: Service, schedule: Schedule, nowMs: number): number | undefined {
  return state?.pausedBy === undefined ? nextDueMs(schedule, Math.max(nowMs, state?.settledMs ?? 0)) : undefined
}

function concerned(view: StoreView): readonly string[] {
  return view.list('service').flatMap((service) => (concerns(view, service) ? service.id : []))
}

function concerns(view: StoreView, service: Service): boolean {
  return service.schedule !== undefined || openRun(service) !== undefined || isScheduled(view, service.spec)
}

/** @returns `service` itself if nothing changes */
function decided(view: StoreView, service: Service, schedule: Schedule | undefined, nowMs: number): Service {
  if (Boolean(schedule) !== Boolean(service.schedule)) {
    const changed = withSchedule(view, service, service)
    return schedule ? withKey(view, changed, schedule, nowMs) : changed
  }
  if (!schedule) return withRunJudged(view, service, undefined, nowMs)
  const judged = withRunJudged(view, withDeployedRun(view, withKey(view, service, schedule, nowMs)), schedule, nowMs)
  return settleDueTimes(judged, schedule, { nowMs, isBusy: hasWorkingTask(view, service) })
}

/**
 * A new schedule counts from the write that brought it, so it has nothing to catch up.
 * @throws {CodedError} INVALID_ARGUMENT for a schedule that was stored before the cluster read its label
 */
function withKey(view: StoreView, service: Service, schedule: Schedule, nowMs: number): Service {
  const key = `${schedule.zone} ${schedule.expression.text}`
  if (service.schedule?.key === key) return service
  const problem = scheduleProblem(view, service.spec)
  if (problem !== undefined) throw new CodedError('INVALID_ARGUMENT', problem)
  const writtenMs = Math.max(...[service, view.cluster() ?? service].map(({ meta }) => parseTime(meta.updatedAt)))
  return withState(service, { key, settledMs: Math.max(service.schedule?.settledMs ?? 0, Math.min(writtenMs, nowMs)) })
}

/** A job that gets its first schedule may still be in the run that a deployment has started. */
function withDeployedRun(view: StoreView, service: Service): Service {
  const run = deployedRun(view, service)
  if (!run) return service
  const recorded = withRun(service, run)
  return run.outcome ? { ...recorded, jobStatus: { ...service.jobStatus!, isIdle: true } } : recorded
}

function withRunJudged(view: StoreView, service: Service, schedule: Schedule | undefined, nowMs: number): Service {
  const open = openRun(service)
  if (!open) return service
  if (open.iteration !== service.jobStatus?.iteration)
    return withEndedRun(service, { outcome: 'stopped', reason: 'the job was deployed again' }, nowMs)
  const result = runResult(view, service)
  if (result) return withEndedRun(service, result, nowMs)
  const { startedMs = nowMs } = open
  if (schedule?.timeoutMs === undefined) return service
  if (isFromTheFuture(startedMs, nowMs)) {
    // The time limit begins again, because it could otherwise be hours away.
    const history = service.runs!.history.map((run) => (run === open ? { ...run, startedMs: nowMs } : run))
    return { ...service, runs: { ...service.runs!, history } }
  }
  if (nowMs < startedMs + schedule.timeoutMs) return service
  const reason = `its time limit is ${limitText(schedule.timeoutMs)}`
  return withEndedRun(service, { outcome: 'timed out', reason }, nowMs)
}
