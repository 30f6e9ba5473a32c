// Decides how far a service has converged, for the leader's releases and all commands that wait for a service. Each call of `look` takes the
// current state of the service, its tasks and the nodes, and returns a stage. A ServiceWatch remembers earlier
// readings, does no input or output, and gets the time as an argument.

import { isDeepStrictEqual } from 'node:util'
import { compareText } from '../../lib/text/compare-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { NO_PROGRESS_MS, NoProgressTimer, noProgressText } from '../../lib/time/no-progress.ts'
import { hookTimeMs } from '../hooks/task-hooks.ts'
import { type AwaitedService, awaitedText } from '../observe/task-wait.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../responses/docker-json.ts'
import { drainTimeMs } from '../services/service-labels.ts'
import type { ServiceSpec } from '../spec.ts'
import { CLOSED_MAX_MS, MAY_BE_MIGRATING } from '../tasks/listening.ts'
import { TIMES } from '../times.ts'
import { exitMeaning } from './exit-meaning.ts'
import { FAILURES_IN_A_LOOP, RECOVERY_MS } from './failure-series.ts'
import { keepsChange } from './keeps-change.ts'
import { updateWait } from './message-facts.ts'
import { type ProgressLine, type ProgressTracker, progressTracker, type Step } from './progress.ts'
import { failureHint, type SlotWait, taskWait } from './slot-condition.ts'
import {
  errorOf,
  hasEnded,
  isDone,
  isLive,
  isServingOrDone,
  mayExit,
  monitorNs,
  newestFirst,
  reasonOf,
  type Slot,
} from './slot-state.ts'
import { errorLine, slotTask } from './slot-task.ts'
import { waitingText } from './waiting-text.ts'

/**
 * How long a command waits for a node, port or address for the tasks. The service's stop grace period is added to this time,
 * because old tasks may still occupy the nodes while they stop.
 */
const PLACEMENT_TIMEOUT_MS = 30_000
const DEFAULT_GRACE_NS = 10e9
/** A new global service gets its first task within this time. If it has no task then, no node fits. */
const FIRST_TASKS_MS = 2_000
/**
 * While a task must still stay up after earlier failures, at least this much remaining time is reported. A client cannot predict exactly
 * when the managers consider a crash loop to be over.
 */
const LEAST_TRIAL_MS = 250
/** The short steps that follow a long wait are not worth a line each. */
const LEAST_WAIT_MS = 1_500

export interface Reading {
  readonly service: ServiceJson
  /** Only the tasks that match the service's current spec. */
  readonly tasks: readonly TaskJson[]
  /** The service's other tasks. They may have been read at any time since the spec changed. */
  readonly outdated?: readonly TaskJson[] | undefined
  readonly nodes: readonly NodeJson[]
  /** The caller's wall time. If it is absent or earlier than the newest timestamp in the tasks, that timestamp is used. */
  readonly wallMs?: number
  /** For each service of the same stack, by name: whether the command still waits for that service. */
  readonly isAwaited?: ReadonlyMap<string, boolean>
}

export type Stage =
  /** Not all tasks run yet. `why` is the reason, or '' if no reason is known. */
  | { readonly kind: 'coming'; readonly why: string; readonly wait?: SlotWait }
  /** All tasks run, and must stay up for another `leftMs`. With 0, the command only waits for the managers to complete the update. */
  | { readonly kind: 'verifying'; readonly leftMs: number }
  | { readonly kind: 'converged' }
  /** `next` tells what the cluster does now or what the user can do. With `mayBeMigrating`, nothing may be rolled back. */
  | {
      readonly kind: 'failed'
      readonly reason: string
      readonly next?: string
      readonly mayBeMigrating?: true
      readonly isOvertaken?: true
      /** The cluster keeps restarting the tasks, so the failure may end by itself. */
      readonly isCrashLoop?: true
    }

export interface Look {
  readonly lines: readonly ProgressLine[]
  readonly stage: Stage
  readonly isRollingBack: boolean
  /** What a task has been waiting for since some readings, unless its error says so. */
  readonly waiting?: string
}

export interface WatchOptions {
  /** The command has just created the service, so the failures of all its tasks count. */
  readonly isNew?: boolean
  /**
   * The service's spec before the command. If the command has not changed the spec, the tasks need not stay up for the
   * monitor period (--update-monitor).
   */
  readonly before?: ServiceSpec | undefined
  /** The spec that the command's update has replaced. If it is given, the wait fails when a later update undoes the command's change. */
  readonly replaced?: ServiceSpec | undefined
  /** The user asked for a rollback, so a completed rollback is a success. */
  readonly rollbackWanted?: boolean
  /** The caller has its own timeout, so this class does not limit the wait. */
  readonly hasDeadline?: boolean
  /**
   * Whether the caller itself waits for services that must run to completion, such as migrations. If so, and `isAwaited` is false for such
   * a service, that service will never complete, and tasks that depend on it are stuck.
   */
  readonly awaitsCompletions?: boolean
  /** The caller checks the service only once. A task that runs after one or two failures then counts as stable at once. */
  readonly isGlance?: boolean
}

interface Lack {
  readonly why: string
  readonly wait: SlotWait
}

export class ServiceWatch {
  readonly #options: WatchOptions
  #tracker: ProgressTracker | undefined
  /** The service in the first reading, which has the command's spec in its stored form. */
  #own: ServiceJson | undefined
  #spec: ServiceSpec | undefined
  #before: ReadonlySet<string> = new Set()
  /** Ids of the tasks in the first reading that had the current spec. */
  #first: ReadonlySet<string> = new Set()
  /** Ended tasks, including those that the cluster has since deleted. */
  #ended: readonly TaskJson[] = []
  #convergedAtMs: number | undefined
  #unplacedSinceMs: number | undefined
  #startedAtMs: number | undefined
  #wasRollingBack = false
  /** The reason for the rollback. It is kept here, because the status of a completed rollback does not contain it. */
  #trouble = ''
  #problem = ''
  #hint: string | undefined
  /** Ids of the tasks that were seen running while their slot was in a crash loop. */
  readonly #onProbation = new Set<string>()
  /** The managers' wall time minus the caller's `nowMs`, estimated from the timestamps of tasks. */
  #wallOffsetMs = Number.NEGATIVE_INFINITY
  /** When each node was seen to go down, by node id. A job's task still appears abandoned for a moment after its node returns. */
  readonly #downAtMs = new Map<string, number>()
  readonly #noProgress = new NoProgressTimer()
  readonly #sameWait = new NoProgressTimer()

  constructor(options: WatchOptions) {
    this.#options = options
  }

  look(reading: Reading, nowMs: number): Look {
    const { service } = reading
    if (service.JobStatus?.Idle || service.JobStatus?.Scheduled)
      return { lines: [], stage: { kind: 'converged' }, isRollingBack: false }
    if (service.StoppedAt)
      return { lines: [], stage: failure('the service is stopped', undefined), isRollingBack: false }
    const { State: state, Message: message = '' } = service.UpdateStatus ?? {}
    const isRollingBack = state === 'rollback_started' || state === 'rollback_completed'
    const isNew = ({ ID }: TaskJson): boolean => !this.#before.has(ID)
    // Until the update begins, ignore the tasks of an earlier attempt with the same spec.
    const counts = (task: TaskJson): boolean =>
      isNew(task) || !awaitsUpdate(service) || hasDoneItsWork(task, reading, this.#options.before)
    const tasks = this.#remember(reading).filter(counts)
    const troubled = lastWithError(isRollingBack ? reading.tasks.filter(isNew) : reading.tasks)
    if (troubled)
      [this.#problem, this.#hint] = [errorOf(troubled) || this.#problem, failureHint(slotTask(troubled)) ?? this.#hint]
    if (state === 'rollback_started') {
      if (!this.#wasRollingBack) this.#trouble = [message, this.#problem].filter(Boolean).join(' - ')
      this.#wasRollingBack = true
    }
    const end = (reason: string): Look => ({ lines: [], stage: failure(reason, this.#hint), isRollingBack })
    if (state === 'rollback_paused') return end(`service rollback paused: ${message}`)
    if (state === 'rollback_completed' && !this.#options.rollbackWanted) {
      // `#trouble` is empty if the rollback ended between two readings. The last error of a task is then the reason.
      const why =
        this.#trouble || this.#problem || `\`swarmctl service ps ${service.Spec.Name ?? service.ID}\` shows why`
      return end(`service update rolled back: ${why}`)
    }
    if (this.#isOvertaken(service)) {
      const next = `\`swarmctl service ps ${service.Spec.Name ?? service.ID}\` shows what runs now`
      return {
        lines: [],
        stage: { kind: 'failed', reason: 'service update was overtaken by a later update', next, isOvertaken: true },
        isRollingBack,
      }
    }
    this.#tracker ??= progressTracker(service)
    if (!this.#tracker) return end('unrecognized service mode')
    const activeNodes = new Set(reading.nodes.filter(({ Status }) => Status?.State !== 'down').map(({ ID }) => ID))
    const wallMs = this.#wallMs(reading, nowMs)
    const known = new Set(tasks.map(({ ID }) => ID))
    const outdated = reading.outdated?.filter(({ ID }) => !known.has(ID))
    const awaitedNodes = this.#awaitedNodes(reading.nodes, nowMs)
    const step = this.#tracker.next({
      service,
      tasks,
      outdated,
      activeNodes,
      awaitedNodes,
      rollback: isRollingBack,
      wallMs,
    })
    // The managers pause an update if a task ends early. The pause is no failure if every slot has completed its work. But a
    // server that exits has probably put itself into the background.
    const isWorkDone = step.converged && step.slots.length > 0 && step.slots.every((slot) => isDone(service.Spec, slot))
    if (state === 'paused' && (!isWorkDone || isServer(service.Spec))) return end(`service update paused: ${message}`)
    if (service.UpdateOverdue && !this.#options.hasDeadline) {
      const reason = `after ${CLOSED_MAX_MS / 1000}s, the ${message}`
      return {
        lines: [],
        stage: { kind: 'failed', reason, next: MAY_BE_MIGRATING, mayBeMigrating: true },
        isRollingBack,
      }
    }
    const isThere = step.converged && !(isUpdating(service) && service.UpdateWaitsFor === 'port')
    if (!isThere) this.#convergedAtMs = undefined
    const stage =
      this.#failed(service, step) ??
      (isThere ? this.#there(service, step, nowMs, wallMs) : this.#coming(reading, step, nowMs, wallMs))
    const waiting = waitingText(tasks)
    const isLasting = this.#sameWait.lastedMs(waiting, nowMs) >= LEAST_WAIT_MS && waiting !== ''
    return {
      lines: step.lines,
      stage: this.#stalled(reading, stage, nowMs, wallMs) ?? stage,
      isRollingBack,
      ...(isLasting && { waiting }),
    }
  }

  #isOvertaken(service: ServiceJson): boolean {
    this.#own ??= service
    const { replaced, rollbackWanted } = this.#options
    // A rollback of this update ends the wait with its own reason.
    if (!replaced || (service.UpdateStatus?.State === 'rollback_started' && !rollbackWanted)) return false
    const { Spec, PreviousSpec = replaced } = this.#own
    // A command that repeats a failed update asks for that update's change.
    return !keepsChange(isDeepStrictEqual(replaced, Spec) ? PreviousSpec : replaced, Spec, service.Spec)
  }

  #awaitedNodes(nodes: readonly NodeJson[], nowMs: number): ReadonlySet<string> {
    for (const { ID, Status } of nodes)
      if (Status?.State === 'down' && !this.#downAtMs.has(ID))
        this.#downAtMs.set(ID, this.#startedAtMs === undefined ? -Infinity : nowMs)
    const isAwaited = ({ ID, Spec }: NodeJson): boolean =>
      Spec.Availability !== 'drain' && nowMs - (this.#downAtMs.get(ID) ?? -Infinity) < TIMES.silentJobMs
    return new Set(nodes.filter(isAwaited).map(({ ID }) => ID))
  }

  #wallMs({ tasks, wallMs = 0 }: Reading, nowMs: number): number {
    for (const { CreatedAt = '', UpdatedAt = CreatedAt } of tasks)
      this.#wallOffsetMs = Math.max(this.#wallOffsetMs, (parseTime(UpdatedAt) || 0) - nowMs)
    return Math.max(wallMs, nowMs + this.#wallOffsetMs)
  }

  /** Fails the wait if nothing has changed for too long, even if no error was reported. undefined: keep waiting. */
  #stalled(
    { service, tasks, nodes, isAwaited }: Reading,
    stage: Stage,
    nowMs: number,
    wallMs: number,
  ): Stage | undefined {
    const states = tasks.map(({ ID, DesiredState, Status }) => `${ID} ${DesiredState} ${Status.State}`).sort()
    const awaited =
      awaitsStoppingTask(tasks, wallMs) ||
      tasks.some(({ Status }) => parseTime(Status.FirstStartUntil ?? '') > wallMs) ||
      tasks
        .flatMap((task) => servicesOf(taskWait(slotTask(task), nowMs)))
        .some(({ Name, IsSilent }) => IsSilent || isAwaited?.get(Name))
    const lastedMs = this.#noProgress.lastedMs(
      `${stage.kind} ${awaited} ${service.UpdateStatus?.State} ${states.join()}`,
      nowMs,
    )
    const isOpen = stage.kind === 'coming' || (stage.kind === 'verifying' && stage.leftMs === 0)
    if (!isOpen || awaited || this.#options.hasDeadline || this.#unplacedSinceMs !== undefined) return undefined
    const down = new Set(nodes.filter(({ Status }) => Status?.State === 'down').map(({ ID }) => ID))
    const live = tasks.filter((task) => isLive(task) && !hasEnded(task) && !down.has(task.NodeID ?? ''))
    // A running job has no time limit.
    if (service.JobStatus && live.some(({ Status }) => Status.State === 'running')) return undefined
    const held = updateWait(service)
    const isStarting = held !== undefined || live.some(({ Status }) => Status.State !== 'running')
    const silenceMs = service.JobStatus && !isStarting && down.size > 0 ? TIMES.silentJobMs : 0
    const limitMs = (isStarting ? NO_PROGRESS_MS : PLACEMENT_TIMEOUT_MS) + plannedPauseMs(service) + silenceMs
    if (lastedMs < limitMs) return undefined
    const unready = stage.kind === 'coming' && stage.wait?.For === 'readiness' ? stage.why : ''
    const why =
      (held?.reason ?? (isStarting ? problemOf(live) || waitingText(live) : unready || idleReason(nodes))) ||
      (service.Problem?.Message ?? '')
    return {
      kind: 'failed',
      reason: `${noProgressText(limitMs)}${isStarting ? '' : ', and no task is starting'}${why && `: ${why}`}`,
      next: `The cluster keeps the change: \`swarmctl why ${service.Spec.Name ?? service.ID}\` shows what it waits for`,
    }
  }

  /** Returns the tasks plus the ended ones that the cluster has already deleted (--task-history-limit), so that all failures count. */
  #remember({ service, tasks }: Reading): readonly TaskJson[] {
    if (!isDeepStrictEqual(service.Spec, this.#spec)) {
      const isFirst = this.#spec === undefined
      this.#spec = service.Spec
      this.#ended = []
      this.#first = new Set(tasks.map(({ ID }) => ID))
      this.#before = new Set(isFirst && this.#options.isNew ? [] : tasks.filter(hasEnded).map(({ ID }) => ID))
    }
    const known = new Set(tasks.map(({ ID }) => ID))
    const forgotten = this.#ended.filter(({ ID }) => !known.has(ID))
    const places = new Map<string, number>()
    this.#ended = [...tasks.filter(hasEnded), ...forgotten].toSorted(newestFirst).filter(({ Slot, NodeID }) => {
      const place = Slot ? String(Slot) : (NodeID ?? '')
      places.set(place, (places.get(place) ?? 0) + 1)
      return places.get(place)! <= FAILURES_IN_A_LOOP
    })
    return [...tasks, ...this.#ended.filter(({ ID }) => !known.has(ID))]
  }

  /**
   * The stage `failed` if a slot has given up or is in a crash loop. A crash loop from before the wait began does not count, because its
   * cause may be gone.
   */
  #failed(service: ServiceJson, { slots }: Step): Stage | undefined {
    const ref = service.Spec.Name ?? service.ID
    // A slot that was removed by scaling down may still have failed tasks in its history.
    const replicas = service.Spec.Mode?.Replicated?.Replicas ?? Number.POSITIVE_INFINITY
    const kept = slots.filter(({ kind }) => kind !== 'given-up')
    for (const slot of kept.length >= replicas ? kept : slots) {
      // A slot that has given up does not end the wait during an update, because the managers now pause, continue or roll back that update.
      if (slot.kind === 'given-up' && !isUpdating(service)) {
        const next = `Its restart policy does not start it again: \`swarmctl service update --force ${ref}\` does`
        return failure(`a task failed: ${reasonOf(slot.ended)}`, failureHint(slot.ended), next)
      }
      if (!isLooping(service.Spec, slot)) continue
      const { last, timesWithSpec: times } = slot.series
      // The slot has failed again if no task serves, or if a task that an earlier reading saw running has since failed. The second test is
      // needed because, with a short restart delay, every reading may find some task running.
      const hasFailed = this.#onProbation.delete(last?.id ?? '') || !slot.serving
      if (slot.serving) this.#onProbation.add(slot.serving.id)
      const isOld = last ? this.#before.has(last.id) : this.#first.has(slot.task.id)
      if (!hasFailed || times < FAILURES_IN_A_LOOP || isOld) continue
      const verb = last?.status.state === 'complete' ? 'ended' : 'failed'
      const reason = `a task ${verb} ${times} times in a row${last ? `: ${reasonOf(last)}` : ''}`
      const next = `The cluster keeps trying: \`swarmctl service ps ${ref}\` shows its tasks`
      return { ...failure(reason, failureHint(last), next), isCrashLoop: true }
    }
    return undefined
  }

  #there(service: ServiceJson, { slots }: Step, nowMs: number, wallMs: number): Stage {
    this.#unplacedSinceMs = undefined
    this.#convergedAtMs ??= nowMs
    const { Spec: spec, UpdateStatus: { State: state } = {} } = service
    const monitorLeftMs = Math.max(0, monitorNs(spec) / 1e6 - (nowMs - this.#convergedAtMs))
    const isProven =
      service.JobStatus !== undefined ||
      state === 'completed' ||
      slots.every((slot) => isDone(spec, slot)) ||
      isDeepStrictEqual(spec, this.#options.before)
    const trialLeftMs = slots.reduce((most, slot) => Math.max(most, this.#trialEndMs(spec, slot) - wallMs), 0)
    if (isUpdating(service) || (!isProven && monitorLeftMs > 0))
      return { kind: 'verifying', leftMs: Math.max(monitorLeftMs, trialLeftMs) }
    if (trialLeftMs > 0) return { kind: 'verifying', leftMs: Math.max(trialLeftMs, LEAST_TRIAL_MS) }
    return { kind: 'converged' }
  }

  /** The wall time until which a task must stay up because earlier tasks of its slot failed; 0 if it need not. */
  #trialEndMs(spec: ServiceSpec, slot: Slot): number {
    if (isLooping(spec, slot)) return slot.recoversAtMs ?? 0
    const isWorking = slot.ended?.status.state === 'complete' && mayExit(spec)
    return slot.kind === 'serving' && !isWorking && !this.#options.isGlance ? slot.provenAtMs : 0
  }

  #coming(reading: Reading, { slots }: Step, nowMs: number, wallMs: number): Stage {
    const { service, tasks } = reading
    this.#startedAtMs ??= nowMs
    const missing = slots.filter((slot) => !isServingOrDone(service.Spec, slot) && slot.kind !== 'given-up')
    const waits = missing.flatMap(({ task }): readonly Lack[] => {
      const wait = taskWait(task, wallMs)
      if (!wait || wait.For === 'restart-delay') return []
      return [{ wait, why: wait.For === 'readiness' ? notReadyText(errorLine(task)) : task.status.error }]
    })
    const held = isUpdating(service) ? updateWait(service) : undefined
    const lack: Lack | undefined =
      held?.waitsFor === 'node' || held?.waitsFor === 'replica'
        ? { why: held.reason, wait: { For: 'node' } }
        : missing.length > waits.length
          ? undefined
          : this.#lack(reading, waits, slots.length, nowMs)
    if (lack === undefined) {
      this.#unplacedSinceMs = undefined
      // An earlier failure says nothing about this change, unless its slot still fails or waits.
      const recent = tasks.filter(
        ({ ID }) => !this.#before.has(ID) || missing.some(({ kind, ended }) => kind !== 'starting' && ended?.id === ID),
      )
      return { kind: 'coming', ...waits[0], why: held?.reason ?? waits[0]?.why ?? problemOf(recent) }
    }
    this.#unplacedSinceMs = awaitsStoppingTask(tasks, wallMs) ? nowMs : (this.#unplacedSinceMs ?? nowMs)
    if (this.#options.hasDeadline || nowMs - this.#unplacedSinceMs < PLACEMENT_TIMEOUT_MS + graceMs(service)) {
      return { kind: 'coming', ...lack }
    }
    const when = lack.wait.For === 'node' ? 'a node fits' : 'they can'
    const warning = service.RollbackWarning
    const next = isUpdating(service)
      ? `The update goes on as soon as ${held?.waitsFor === 'node' ? when : 'its tasks can start'}; \`swarmctl service rollback ${service.Spec.Name ?? service.ID}\` undoes it${warning ? `. ${warning.slice(0, -1)}` : ''}`
      : `The tasks start as soon as ${when}`
    return { kind: 'failed', reason: lack.why, next }
  }

  /** Explains what the missing tasks lack, such as a node, a port or an address. undefined: they need only time. */
  #lack(
    { service, nodes, isAwaited }: Reading,
    waits: readonly Lack[],
    slots: number,
    nowMs: number,
  ): Lack | undefined {
    const mayStillWork = (Until: AwaitedService['Until']) => Until === 'completed' && !this.#options.awaitsCompletions
    const mayCome = ({ Name, Until, IsSilent }: AwaitedService) =>
      IsSilent || isAwaited?.get(Name) || (Until !== 'created' && (mayStillWork(Until) || !isAwaited?.has(Name)))
    const endsByItself = ({ wait }: Lack): boolean =>
      wait.For === 'services' ? wait.Services.every(mayCome) : wait.For === 'volume-move' || wait.For === 'readiness'
    const [first] = waits
    if (first) {
      if (waits.some(endsByItself)) return undefined
      const { Code, Message } = service.Problem ?? {}
      return Code === 'START_FIRST_BLOCKED' ? { ...first, why: `${first.why}: ${Message}` } : first
    }
    const { Global, GlobalJob } = service.Spec.Mode ?? {}
    const isLate = nowMs - (this.#startedAtMs ?? nowMs) >= FIRST_TASKS_MS
    if (slots > 0 || !isLate || !(Global || GlobalJob) || updateWait(service)) return undefined
    return { why: nowhere(service.Spec, nodes), wait: { For: 'node' } }
  }
}

/** Why a service will not start: it waits for one of the `failed` services. undefined if it does not. */
export function failedDependency(stage: Stage, failed: ReadonlySet<string>): string | undefined {
  const other = servicesOf(stage.kind === 'coming' ? stage.wait : undefined).find(
    ({ Name, IsOptional }) => !IsOptional && failed.has(Name),
  )
  return other && `${awaitedText([other])}, which failed`
}

/** Whether a task waits for the data of a stopping one that still has time. That time is not in the service's own spec. */
function awaitsStoppingTask(tasks: readonly TaskJson[], wallMs: number): boolean {
  return tasks.filter(isLive).some(({ Status: { Wait } }) => {
    const isForData = Wait?.For === 'volume' || Wait?.For === 'volume-move' || Wait?.For === 'writer'
    return isForData && Wait.Until !== undefined && parseTime(Wait.Until) > wallMs
  })
}

function servicesOf(wait: SlotWait | undefined): readonly AwaitedService[] {
  return wait?.For === 'services' ? wait.Services : []
}

function failure(reason: string, hint: string | undefined, next?: string): Stage & { readonly kind: 'failed' } {
  // Callers append a full stop to `next`.
  const advice = [hint, next].filter(Boolean).join(' ').replace(/\.$/, '')
  return { kind: 'failed', reason, ...(advice && { next: advice }) }
}

function isLooping(spec: ServiceSpec, slot: Slot): slot is Extract<Slot, { readonly kind: 'failing' }> {
  return slot.kind === 'failing' && !(slot.series.last?.status.state === 'complete' && mayExit(spec))
}

/** Many servers have a restart delay of some seconds, so only one of a minute or more outweighs a published port. */
function isServer({ EndpointSpec, TaskTemplate }: ServiceSpec): boolean {
  return Boolean(EndpointSpec?.Ports?.length) && exitMeaning(TaskTemplate, false, RECOVERY_MS - 1) !== 'periodic'
}

function isUpdating({ UpdateStatus: status }: ServiceJson): boolean {
  return status?.State === 'updating' || status?.State === 'rollback_started'
}

function notReadyText(error: string): string {
  return `a task runs, but is not ready${error && `: ${error}`}`
}

function awaitsUpdate({ Spec, PreviousSpec, UpdateStatus, JobStatus }: ServiceJson): boolean {
  // A job never waits for an update: each change starts a new run, and its tasks carry the number of their run.
  if (JobStatus) return false
  return !UpdateStatus?.State && !!PreviousSpec && !isDeepStrictEqual(Spec.TaskTemplate, PreviousSpec.TaskTemplate)
}

/**
 * Whether the task has completed and is the last of its slot, so that no update will replace it. A write of the same spec, as for a new
 * login, clears the status of the last update. So a command that has changed nothing must not wait for one to begin.
 */
function hasDoneItsWork(task: TaskJson, { service, outdated }: Reading, before: ServiceSpec | undefined): boolean {
  if (task.Status.State !== 'complete' || !mayExit(service.Spec)) return false
  if (!outdated) return isDeepStrictEqual(service.Spec, before)
  const isInSlot = ({ Slot, NodeID }: TaskJson): boolean => (task.Slot ? Slot === task.Slot : NodeID === task.NodeID)
  return !outdated.some((other) => isInSlot(other) && newestFirst(other, task) < 0)
}

function graceMs({ Spec, StopGraceMs = 0 }: ServiceJson): number {
  return Math.max(StopGraceMs, (Spec.TaskTemplate?.ContainerSpec?.StopGracePeriod ?? DEFAULT_GRACE_NS) / 1e6)
}

/** How long the service's own delays and timeouts can legitimately keep all its tasks unchanged. */
function plannedPauseMs(service: ServiceJson): number {
  const { Spec: spec, UpdateStatus: status } = service
  const { Delay = 0, Monitor = 0 } =
    (status?.State === 'rollback_started' ? spec.RollbackConfig : spec.UpdateConfig) ?? {}
  const { RestartPolicy, ContainerSpec } = spec.TaskTemplate ?? {}
  const { StartPeriod = 0, Interval = 0, Retries = 0 } = ContainerSpec?.Healthcheck ?? {}
  const startNs = (RestartPolicy?.Delay ?? 0) + StartPeriod + Interval * Retries
  return (
    (Delay + Math.max(Monitor, monitorNs(spec)) + startNs) / 1e6 +
    graceMs(service) +
    drainTimeMs(spec.Labels) +
    hookTimeMs(spec.Labels)
  )
}

/** Lists the nodes that take no new tasks, as text for users. */
function idleReason(nodes: readonly NodeJson[]): string {
  const idle = nodes.flatMap(({ ID, Description, Spec, Status }) => {
    const state = Status?.State === 'ready' ? Spec.Availability : Status?.State
    return state === 'active' ? [] : [`${Description?.Hostname ?? ID} (${state})`]
  })
  return idle.length === 0 ? '' : `nodes that take no tasks are ${idle.join(', ')}`
}

/** Explains why no node fits a global service. The managers report no reason, because they create no task in that case. */
function nowhere({ TaskTemplate: task }: ServiceSpec, nodes: readonly NodeJson[]): string {
  const usable = nodes.filter(({ Status, Spec }) => Status?.State === 'ready' && Spec.Availability === 'active')
  if (usable.length === 0) return 'no suitable node (no node is ready and active)'
  const constraints = task?.Placement?.Constraints ?? []
  const wanted =
    constraints.length > 0 ? `its constraints are ${constraints.join(', ')}` : 'see its platform and plugins'
  return `no suitable node (${usable.length} ${usable.length === 1 ? 'node is' : 'nodes are'} ready, and none fits: ${wanted})`
}

/** The latest error of any task, or '' if no task has an error. */
function problemOf(tasks: readonly TaskJson[]): string {
  const latest = lastWithError(tasks)
  return latest ? errorOf(latest) : ''
}

function lastWithError(tasks: readonly TaskJson[]): TaskJson | undefined {
  return tasks
    .filter(({ Status }) => Status.Err || Status.Cause)
    .toSorted((a, b) => compareText(b.Status.Timestamp ?? '', a.Status.Timestamp ?? ''))[0]
}
