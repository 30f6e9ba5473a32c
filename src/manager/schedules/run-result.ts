// Reads from a job's tasks whether its current iteration has ended, and how.

import type { JobRun } from '../../api/cron/records.ts'
import type { Service, Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { nextRunNumber, type RunEnd } from '../cron/run-history.ts'
import { isVacated } from '../orchestrator/jobs.ts'
import type { StoreView } from '../store/types.ts'
import { nodeMeets, serviceConstraints } from '../tasks/constraint.ts'
import { asJob, currentRun } from '../tasks/job-runs.ts'
import { shouldRestart } from '../tasks/restart-policy.ts'
import { isGlobal, jobSize } from '../tasks/service-settings.ts'
import { awaitsNodeUntilMs } from '../tasks/silent-job.ts'
import { hasEnded, isDown, isInvalidNode, isLive, mayRun, newest, type Slot, slotsOf } from '../tasks/slots.ts'

const MAX_REASON = 300

/** How the job's current run has ended; undefined while a task is still running or the orchestrator still has to create one. */
export function runResult(view: StoreView, stored: Service, nowMs: number): RunEnd | undefined {
  const service = asJob(stored)
  const isIdle = service.jobStatus?.isIdle === true
  const slots = slotsOf(tasksOfIteration(view, service, service.jobStatus?.iteration), isGlobal(service.spec))
  const open = slots.filter(({ tasks }) => !tasks.some(({ status }) => status.state === 'complete'))
  const goesOn = ({ live, tasks }: Slot): boolean =>
    live.some((task) => !hasEnded(task) || (!isIdle && shouldRestart(service, task, tasks)))
  const lacks = lacksTasks(view, service, slots)
  const awaitsNode = open.length > 0 && silenceEndMs(view, service, nowMs) !== undefined
  if (open.some(goesOn) || awaitsNode || (lacks && !isIdle)) return undefined
  const [failed] = open
  if (failed) return failureOf(failed)
  if (lacks) return { outcome: 'failed', reason: 'a restore or a rollback came before all tasks had started' }
  if (slots.length === 0 && isGlobal(service.spec)) return { outcome: 'failed', reason: 'no node may run the job' }
  return { outcome: 'succeeded' }
}

/** Whether a task of any run may still be running. A task on a node that is down does not count, because nobody would report its end. */
export function hasWorkingTask(view: StoreView, { id }: Service): boolean {
  const works = (task: Task): boolean =>
    mayRun(task) ? !isDown(view.get('node', task.nodeId)) : isLive(task) && !hasEnded(task)
  return view.tasksOfService(id).some(works)
}

/**
 * Builds a record for the job's current run if a deployment has started it, because the job's history has none then. Otherwise undefined.
 */
export function deployedRun(view: StoreView, service: Service, nowMs: number): JobRun | undefined {
  const { jobStatus } = service
  if (!jobStatus || jobStatus.isIdle || currentRun(service)) return undefined
  const { iteration, lastExecution } = jobStatus
  const startedMs = parseTime(lastExecution)
  const result = runResult(view, service, nowMs)
  const endedMs = tasksOfIteration(view, service, iteration).reduce(
    (lastMs, { meta }) => Math.max(lastMs, parseTime(meta.updatedAt)),
    startedMs,
  )
  const number = Math.max(nextRunNumber(service), iteration + 1)
  return { number, iteration, startedMs, ...(result && { ...result, endedMs }) }
}

/** Until when the current run waits for a silent node; undefined if it does not. */
export function silenceEndMs(view: StoreView, service: Service, nowMs: number): number | undefined {
  const tasks = tasksOfIteration(view, service, service.jobStatus?.iteration)
  return awaitsNodeUntilMs(tasks, (id) => view.get('node', id), nowMs)
}

export function tasksOfIteration(view: StoreView, { id }: Service, iteration: number | undefined): readonly Task[] {
  return view.tasksOfService(id).filter((task) => (task.jobIteration ?? 0) === iteration)
}

function lacksTasks(view: StoreView, { spec }: Service, slots: readonly Slot[]): boolean {
  if (!isGlobal(spec)) return slots.length < jobSize(spec).totalCompletions
  const constraints = serviceConstraints(spec)
  const served = new Set(slots.filter((slot) => !isVacated(slot)).map(({ nodeId }) => nodeId))
  // A node whose state is unknown, as after an election, still needs its task. Only down, drained and paused nodes do not.
  return view
    .list('node')
    .filter((node) => !isInvalidNode(node) && node.spec.Availability !== 'pause')
    .some((node) => !served.has(node.id) && nodeMeets(node, constraints))
}

function failureOf({ tasks }: Slot): RunEnd {
  const { status } = newest(tasks)!
  const { container } = status
  const error = withCause(status.error, status.cause, 'without-output')
  const attempts = tasks.length > 1 ? ` (${tasks.length} attempts)` : ''
  const cause = error === '' ? 'its task was stopped, or has lost its node' : error.slice(0, MAX_REASON)
  return {
    outcome: 'failed',
    reason: cause + attempts,
    ...(container?.ExitCode ? { exitCode: container.ExitCode } : {}),
  }
}
