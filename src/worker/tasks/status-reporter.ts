// Writes the statuses that a worker reports: each new state with the facts that explain it, and the news between two states.

import { isDeepStrictEqual } from 'node:util'
import type { Task, TaskStatus } from '../../api/objects.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import { checksReadiness, firstStartMs } from '../../api/services/service-labels.ts'
import { isTerminal } from '../../api/spec.ts'
import type { WorkerStatus } from '../../api/worker-task.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, formatTime, parseTime } from '../../lib/time/clock.ts'
import type { ResolvedTask } from '../executor.ts'
import { ALONE, type Step, UNHEALTHY } from './next-step.ts'
import { type CauseView, secretsOf, statusCause, unhealthyCause } from './status-cause.ts'
import type { TaskEntry } from './task-entry.ts'

export interface StatusReporterOptions {
  readonly onStatus: (task: Task, status: TaskStatus, unhealthy: boolean) => void
  readonly resolve: (task: Task) => ResolvedTask | undefined
  /** true once the worker is about to stop */
  readonly isHalted: () => boolean
  readonly clock: Clock
  readonly log: Log
}

/** The parts of a status that may change while its state stays. */
type Facts = Pick<
  TaskStatus,
  | 'cause'
  | 'databaseTarget'
  | 'databasePath'
  | 'isNotReady'
  | 'health'
  | 'startedAt'
  | 'checkWaitMs'
  | 'imageStartPeriodMs'
  | 'imageIntervalMs'
  | 'listeningPorts'
  | 'quickPorts'
  | 'missedPorts'
  | 'isOnLoopback'
>

export class StatusReporter {
  readonly #options: StatusReporterOptions

  constructor(options: StatusReporterOptions) {
    this.#options = options
  }

  report(entry: TaskEntry, step: Step & { kind: 'report' }): void {
    const { task, container } = entry
    if (!task) return
    const known = typeof container === 'object' ? container : undefined
    const isSame = step.state === entry.status.state
    const earliestMs = isSame ? parseTime(entry.status.timestamp) + 1 : 0
    if ((step.state === 'running' && !isSame) || step.isUnconfirmed) entry.ports?.hurry()
    entry.status = {
      state: step.state,
      timestamp: formatTime(Math.max(earliestMs, this.#options.clock.wallMs())),
      message: step.message,
      error: step.error,
      container: known
        ? {
            ContainerID: known.containerId,
            ...(known.pid > 0 && { PID: known.pid }),
            ...(known.exitCode !== 0 && { ExitCode: known.exitCode }),
          }
        : entry.status.container,
      ports: known?.state === 'running' ? known.ports : [],
      ...(task.httpRole === 'backend' && known?.exposedPorts && { exposedPorts: known.exposedPorts }),
      ...(entry.status.hasWrittenFiles && { hasWrittenFiles: true }),
      ...(entry.status.unkeptWrite && { unkeptWrite: entry.status.unkeptWrite }),
      ...(entry.status.restarts && { restarts: entry.status.restarts }),
      ...(entry.status.resumedAt && { resumedAt: entry.status.resumedAt }),
      ...(entry.killedAfterMs && isTerminal(step.state) && { killedAfterMs: entry.killedAfterMs }),
      ...(step.restartPhase && { restartPhase: step.restartPhase }),
      ...(step.isUnconfirmed && { isUnconfirmed: true }),
      ...this.#facts(entry, step),
    }
    if (step.error !== '' && !step.restartPhase)
      this.#options.log.info({ taskId: task.id, error: step.error }, 'task failed')
    this.#options.onStatus(task, entry.status, entry.unhealthy)
  }

  /** Changes parts of a status whose state stays. */
  amend(entry: TaskEntry, change: Partial<WorkerStatus>): void {
    if (!entry.task) return
    entry.status = later({ ...entry.status, ...change })
    this.#options.onStatus(entry.task, entry.status, entry.unhealthy)
  }

  reportWait(entry: TaskEntry, wait: WorkerWait | undefined): void {
    if (!entry.assigned || this.#options.isHalted()) return
    const { wait: _before, ...status } = entry.status
    entry.status = status
    this.amend(entry, wait ? { wait } : {})
  }

  /** Call this before the container is stopped for its failed health check. */
  reportUnhealthy(entry: TaskEntry): void {
    if (!entry.task || entry.unhealthy) return
    entry.unhealthy = true
    const cause = unhealthyCause(this.#causeView(entry))
    if (cause) entry.status = later({ ...entry.status, cause })
    // Report that the running task is unhealthy, so that managers withdraw its end point.
    if (entry.status.state === 'running')
      entry.status = {
        ...entry.status,
        timestamp: formatTime(Math.max(parseTime(entry.status.timestamp) + 1, this.#options.clock.wallMs())),
        error: UNHEALTHY,
      }
    this.#options.onStatus(entry.task, entry.status, true)
  }

  /** Reports changes that leave the state as it is, such as a failed check, a new port, or an OOM kill that was noticed late. */
  reportNews(entry: TaskEntry): void {
    const { task, status, container } = entry
    if (!task || !entry.assigned || this.#options.isHalted() || typeof container !== 'object') return
    if (
      status.state !== 'running' &&
      !container.checkWaitMs &&
      !container.startPeriodMs &&
      !container.intervalMs &&
      !entry.server?.isServer &&
      !entry.server?.other &&
      !status.cause?.OtherServer &&
      !container.failedCheck &&
      !reportedHealth(entry) &&
      !container.outOfMemory &&
      !entry.ports?.waitsOnlyForPorts
    )
      return
    const {
      cause: _cause,
      isNotReady: _ready,
      health: _health,
      startedAt: _started,
      listeningPorts: _ports,
      quickPorts: _quick,
      missedPorts: _missed,
      isOnLoopback: _loopback,
      ...rest
    } = status
    const next = { ...rest, ...this.#facts(entry, status) }
    if (isDeepStrictEqual(next, status)) return
    entry.status = later(next)
    this.#options.onStatus(task, entry.status, entry.unhealthy)
  }

  /** Call this while the container runs because somebody has started it again. */
  reportStartedAgain(entry: TaskEntry): void {
    const { assigned, status } = entry
    if (assigned && isTerminal(status.state) && !status.isStartedAgain) this.amend(entry, { isStartedAgain: true })
  }

  /** Tells the leader that the status of an unknown task is from after the silence. Call this when all other news is reported. */
  reportSeen(entry: TaskEntry): void {
    const { task, status, container } = entry
    const seenAfter = task?.unknownSince
    if (!task || seenAfter === undefined || status.seenAfter === seenAfter || isTerminal(status.state)) return
    if (!entry.assigned || this.#options.isHalted() || container === 'unknown') return
    this.amend(entry, { seenAfter })
  }

  #causeView({ task, status, container, unhealthy, server }: TaskEntry): CauseView {
    return {
      otherServer: server?.other,
      status,
      unhealthy,
      container: typeof container === 'object' ? container : undefined,
      secrets: () => task && secretsOf(task, this.#options.resolve(task)),
    }
  }

  #facts(entry: TaskEntry, status: Pick<TaskStatus, 'state' | 'error' | 'restartPhase' | 'isUnconfirmed'>): Facts {
    const { state, error, restartPhase, isUnconfirmed } = status
    const isNotReady = state === 'running' && (restartPhase === 'starting' || failsReadiness(entry))
    const view = this.#causeView(entry)
    const cause = statusCause(state, { ...view, isFenced: error === ALONE, isNotReady })
    const tellsPorts = state === 'running' || isUnconfirmed || (state === 'starting' && entry.ports?.waitsOnlyForPorts)
    const watch = tellsPorts && !restartPhase ? entry.ports : undefined
    const { listeningPorts, quickPorts, missedPorts, isOnLoopback } = watch?.facts ?? entry.status
    const imageStartPeriodMs = entry.task?.spec.ContainerSpec?.Healthcheck?.StartPeriod
      ? 0
      : view.container?.startPeriodMs
    const imageIntervalMs = entry.task?.spec.ContainerSpec?.Healthcheck?.Interval
      ? 0
      : (view.container?.intervalMs ?? entry.status.imageIntervalMs)
    const health = isTerminal(state) ? undefined : reportedHealth(entry)
    const startedAt = state === 'starting' && cause?.HealthCheck && view.container?.startedAt
    const checkWaitMs = view.container?.checkWaitMs ?? entry.status.checkWaitMs
    const databaseTarget = entry.server?.target || entry.status.databaseTarget
    const databasePath = entry.server?.subpath || entry.status.databasePath
    return {
      ...(cause && { cause }),
      ...(databaseTarget && { databaseTarget }),
      ...(databasePath && { databasePath }),
      ...(isNotReady && { isNotReady }),
      ...(health && { health }),
      ...(startedAt && firstStartMs(entry.task?.serviceLabels) > 0 && { startedAt }),
      ...(imageStartPeriodMs && { imageStartPeriodMs }),
      ...(imageIntervalMs && { imageIntervalMs }),
      ...(checkWaitMs && { checkWaitMs }),
      ...(listeningPorts && { listeningPorts }),
      ...(quickPorts && !isTerminal(state) && { quickPorts }),
      ...(missedPorts && !isTerminal(state) && { missedPorts }),
      ...(isOnLoopback && !isTerminal(state) && { isOnLoopback }),
    }
  }
}

/**
 * Returns the status with a timestamp 1 ms later. Managers accept a status with an unchanged state only if it is newer, and so small a step
 * preserves the time at which the state began.
 */
function later(status: TaskStatus): TaskStatus {
  return { ...status, timestamp: formatTime(parseTime(status.timestamp) + 1) }
}

function reportedHealth({ task, status, container }: TaskEntry): TaskStatus['health'] {
  if (typeof container !== 'object' || container.state !== 'running') return status.health
  const { health } = container
  const isImplied = health === 'starting' && Boolean(task?.spec.ContainerSpec?.Healthcheck?.Test?.length)
  return health === 'none' || (isImplied && status.state !== 'running') ? undefined : health
}

/**
 * Whether the task is out of load balancing because its health check fails. Only a successful check ends that: the health `starting` does
 * not, because a restarted engine reports it for every container.
 */
function failsReadiness({ task, status, container }: TaskEntry): boolean {
  if (!checksReadiness(task?.serviceLabels)) return false
  const health = typeof container === 'object' && container.state === 'running' ? container.health : undefined
  return health === 'unhealthy' || (status.isNotReady === true && !status.restartPhase && health !== 'healthy')
}
