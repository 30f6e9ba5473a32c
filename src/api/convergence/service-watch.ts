// Decides how far a service has converged, for the leader's releases and all commands that wait for a service. Each call of `look` takes the
// current state of the service, its tasks and the nodes, and returns a stage. A ServiceWatch remembers earlier
// readings, does no input or output, and gets the time as an argument.

import { isDeepStrictEqual } from 'node:util'
import { compareText } from '../../lib/compare-text.ts'
import { STANDSTILL_MS, Standstill, standstillText } from '../../lib/standstill.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../docker-json.ts'
import { hookTimeMs } from '../hooks/task-hooks.ts'
import { drainTimeMs } from '../service-labels.ts'
import type { ServiceSpec } from '../spec.ts'
import { updateWaitReason } from '../update-wait.ts'
import { isVolumeWait } from '../volumes/json.ts'
import { type ProgressLine, type ProgressTracker, progressTracker, type Step } from './progress.ts'
import { errorOf, FAILURES_TO_GIVE_UP, hasEnded, isLive, monitorNs, newestFirst } from './slot-state.ts'

/**
 * How long a command waits for a node, port or address for the tasks. The service's stop grace period is added to this time,
 * because old tasks may still occupy the nodes while they stop.
 */
const PLACEMENT_PATIENCE_MS = 30_000
const DEFAULT_GRACE_NS = 10e9
/** A new global service gets its first task within this time. If it has no task then, no node fits. */
const FIRST_TASKS_MS = 2_000

export interface Reading {
  readonly service: ServiceJson
  /** Only the tasks that match the service's current spec. */
  readonly tasks: readonly TaskJson[]
  readonly nodes: readonly NodeJson[]
  /** By name: whether the command still waits for another service of the same stack. */
  readonly isAwaited?: ReadonlyMap<string, boolean>
}

export type Stage =
  /** Not all tasks run yet. `why` is the reason, or '' if no reason is known. */
  | { readonly kind: 'coming'; readonly why: string }
  /**
   * All tasks run, and must stay up for another `leftMs`. 0: the command only waits for the managers to complete the
   * update.
   */
  | { readonly kind: 'verifying'; readonly leftMs: number }
  | { readonly kind: 'converged'; readonly isRolledBack: boolean }
  /** `next` tells what the cluster does now or what the user can do. */
  | { readonly kind: 'failed'; readonly reason: string; readonly next?: string }

export interface Look {
  readonly lines: readonly ProgressLine[]
  readonly stage: Stage
  readonly isRollingBack: boolean
}

export interface WatchOptions {
  /** The command has just created the service, so the failures of all its tasks count. */
  readonly isNew?: boolean
  /**
   * The service's spec before the command. If the command has not changed the spec, the tasks need not stay up for the
   * monitor period (--update-monitor).
   */
  readonly before?: ServiceSpec | undefined
  /** The user asked for a rollback, so a completed rollback is a success. */
  readonly rollbackWanted?: boolean
  /** The caller has its own timeout, so this class does not limit the wait. */
  readonly hasDeadline?: boolean
}

export class ServiceWatch {
  readonly #options: WatchOptions
  #tracker: ProgressTracker | undefined
  #spec: ServiceSpec | undefined
  #before: ReadonlySet<string> = new Set()
  /** Ended tasks, including those that the cluster has deleted since. */
  #ended: readonly TaskJson[] = []
  #convergedAtMs: number | undefined
  #unplacedSinceMs: number | undefined
  #startedAtMs: number | undefined
  #wasRollingBack = false
  /** The reason for the rollback. It is kept here, because the status of a completed rollback does not contain it. */
  #trouble = ''
  #problem = ''
  readonly #standstill = new Standstill()

  constructor(options: WatchOptions) {
    this.#options = options
  }

  look(reading: Reading, nowMs: number): Look {
    const { service } = reading
    if (service.JobStatus?.Idle || service.JobStatus?.Scheduled)
      return { lines: [], stage: { kind: 'converged', isRolledBack: false }, isRollingBack: false }
    const { State: state, Message: message = '' } = service.UpdateStatus ?? {}
    const isRollingBack = state === 'rollback_started' || state === 'rollback_completed'
    const isNew = ({ ID }: TaskJson): boolean => !this.#before.has(ID)
    // The tasks of an earlier attempt at the same spec say nothing about an update that is yet to begin.
    const tasks = this.#remember(reading).filter((task) => isNew(task) || !awaitsUpdate(service))
    this.#problem = problemOf(isRollingBack ? reading.tasks.filter(isNew) : reading.tasks) || this.#problem
    if (state === 'rollback_started') {
      if (!this.#wasRollingBack) this.#trouble = [message, this.#problem].filter(Boolean).join(' - ')
      this.#wasRollingBack = true
    }
    const end = (reason: string): Look => ({ lines: [], stage: { kind: 'failed', reason }, isRollingBack })
    if (state === 'rollback_paused') return end(`service rollback paused: ${message}`)
    if (state === 'rollback_completed' && !this.#options.rollbackWanted) {
      // `#trouble` is empty if the rollback ended between two readings. In this case the last error of a task is the
      // reason.
      const why =
        this.#trouble || this.#problem || `\`swarmctl service ps ${service.Spec.Name ?? service.ID}\` shows why`
      return end(`service update rolled back: ${why}`)
    }
    this.#tracker ??= progressTracker(service)
    if (!this.#tracker) return end('unrecognized service mode')
    const activeNodes = new Set(reading.nodes.filter(({ Status }) => Status?.State !== 'down').map(({ ID }) => ID))
    const step = this.#tracker.next({ service, tasks, activeNodes, rollback: isRollingBack, before: this.#before })
    // The managers pause an update if a task ends early. The pause is no failure if every slot has completed its work.
    const isWorkDone = step.converged && step.slots.length > 0 && step.slots.every(({ kind }) => kind === 'complete')
    if (state === 'paused' && !isWorkDone) return end(`service update paused: ${message}`)
    const stage = step.converged ? this.#there(service, step, nowMs) : this.#coming(reading, step, nowMs)
    return { lines: step.lines, stage: this.#stalled(reading, stage, nowMs) ?? stage, isRollingBack }
  }

  /** Ends a wait whose cause nobody reports. undefined: it goes on. */
  #stalled({ service, tasks, nodes, isAwaited }: Reading, stage: Stage, nowMs: number): Stage | undefined {
    const states = tasks.map(({ ID, DesiredState, Status }) => `${ID} ${DesiredState} ${Status.State}`).sort()
    const awaited = tasks.flatMap(({ Status }) => dependenciesIn(Status.Err)).some(({ name }) => isAwaited?.get(name))
    const lastedMs = this.#standstill.lastedMs(
      `${stage.kind} ${awaited} ${service.UpdateStatus?.State} ${states.join()}`,
      nowMs,
    )
    const isOpen = stage.kind === 'coming' || stage.kind === 'verifying'
    if (!isOpen || awaited || this.#options.hasDeadline || this.#unplacedSinceMs !== undefined) return undefined
    const down = new Set(nodes.filter(({ Status }) => Status?.State === 'down').map(({ ID }) => ID))
    const live = tasks.filter((task) => isLive(task) && !hasEnded(task) && !down.has(task.NodeID ?? ''))
    // A job works as long as it needs.
    if (service.JobStatus && live.some(({ Status }) => Status.State === 'running')) return undefined
    const isStarting = live.some(({ Status }) => Status.State !== 'running')
    const limitMs = (isStarting ? STANDSTILL_MS : PLACEMENT_PATIENCE_MS) + plannedPauseMs(service)
    if (lastedMs < limitMs) return undefined
    const why = (isStarting ? problemOf(live) : idleReason(nodes)) || (service.Problem?.Message ?? '')
    return {
      kind: 'failed',
      reason: `${standstillText(limitMs)}${isStarting ? '' : ', and no task is starting'}${why && `: ${why}`}`,
      next: `The cluster keeps the change: \`swarmctl why ${service.Spec.Name ?? service.ID}\` shows what it waits for`,
    }
  }

  /**
   * Returns the tasks, and also the ended ones that the cluster has already deleted (--task-history-limit), so that all
   * failures count.
   */
  #remember({ service, tasks }: Reading): readonly TaskJson[] {
    if (!isDeepStrictEqual(service.Spec, this.#spec)) {
      const isFirst = this.#spec === undefined
      this.#spec = service.Spec
      this.#ended = []
      this.#before = new Set(isFirst && this.#options.isNew ? [] : tasks.filter(hasEnded).map(({ ID }) => ID))
    }
    const known = new Set(tasks.map(({ ID }) => ID))
    const forgotten = this.#ended.filter(({ ID }) => !known.has(ID))
    const places = new Map<string, number>()
    this.#ended = [...tasks.filter(hasEnded), ...forgotten].toSorted(newestFirst).filter(({ Slot, NodeID }) => {
      const place = Slot ? String(Slot) : (NodeID ?? '')
      places.set(place, (places.get(place) ?? 0) + 1)
      return places.get(place)! <= FAILURES_TO_GIVE_UP
    })
    return [...tasks, ...this.#ended.filter(({ ID }) => !known.has(ID))]
  }

  #there(service: ServiceJson, { slots }: Step, nowMs: number): Stage {
    this.#unplacedSinceMs = undefined
    this.#convergedAtMs ??= nowMs
    const state = service.UpdateStatus?.State
    const leftMs = Math.max(0, monitorNs(service.Spec) / 1e6 - (nowMs - this.#convergedAtMs))
    const isProven =
      service.JobStatus !== undefined ||
      state === 'completed' ||
      slots.every(({ kind }) => kind === 'complete') ||
      isDeepStrictEqual(service.Spec, this.#options.before)
    const isUpdating = state === 'updating' || state === 'rollback_started'
    if (isUpdating || (!isProven && leftMs > 0)) return { kind: 'verifying', leftMs }
    return { kind: 'converged', isRolledBack: state === 'rollback_completed' }
  }

  #coming(reading: Reading, { slots }: Step, nowMs: number): Stage {
    const { service, tasks } = reading
    this.#convergedAtMs = undefined
    this.#startedAtMs ??= nowMs
    const isUpdating = service.UpdateStatus?.State === 'updating' || service.UpdateStatus?.State === 'rollback_started'
    for (const slot of slots) {
      if (slot.kind === 'failing') {
        const ref = service.Spec.Name ?? service.ID
        return {
          kind: 'failed',
          reason: `a task ${slot.how} ${slot.times} times in a row: ${slot.reason}`,
          next: `The cluster keeps trying: \`swarmctl service ps ${ref}\` shows its tasks`,
        }
      }
      // During an update, the wait goes on: the managers now pause, continue or roll back the update.
      if (slot.kind === 'given up' && !isUpdating) {
        const ref = service.Spec.Name ?? service.ID
        return {
          kind: 'failed',
          reason: `a task failed: ${slot.reason}`,
          next: `Its restart policy does not start it again: \`swarmctl service update --force ${ref}\` does`,
        }
      }
    }
    const waits = tasks.filter(
      ({ Status, DesiredState }) =>
        ['new', 'pending'].includes(Status.State) && !['remove', 'shutdown'].includes(DesiredState),
    )
    const isStarting = slots.filter(({ kind }) => kind === 'coming').length > waits.length
    const held = isUpdating ? updateWaitReason(service.UpdateStatus?.Message) : undefined
    const unplaced = held ?? (isStarting ? undefined : this.#unplaced(reading, waits, slots.length, nowMs))
    if (unplaced === undefined) {
      this.#unplacedSinceMs = undefined
      return { kind: 'coming', why: problemOf(tasks) }
    }
    this.#unplacedSinceMs ??= nowMs
    if (this.#options.hasDeadline || nowMs - this.#unplacedSinceMs < PLACEMENT_PATIENCE_MS + graceMs(service)) {
      return { kind: 'coming', why: unplaced }
    }
    const when = held || unplaced.startsWith('no suitable node') ? 'a node fits' : 'they can'
    const next = isUpdating
      ? `The update goes on as soon as ${held ? when : 'its tasks can start'}; \`swarmctl service rollback ${service.Spec.Name ?? service.ID}\` takes it back`
      : `The tasks start as soon as ${when}`
    return { kind: 'failed', reason: unplaced, next }
  }

  /** Explains what the missing tasks lack, such as a node, a port or an address. undefined: they need only time. */
  #unplaced(
    { service, nodes, isAwaited }: Reading,
    waits: readonly TaskJson[],
    slots: number,
    nowMs: number,
  ): string | undefined {
    const errors = waits.map(({ Status }) => Status.Err ?? '')
    const mayCome = ({ name, what }: Dependency) =>
      isAwaited?.get(name) || (what !== 'to be created' && (what === 'to complete' || !isAwaited?.has(name)))
    const isLack = (text: string) => {
      const needed = dependenciesIn(text)
      if (needed.length > 0) return !needed.every(mayCome)
      // Other waits, such as that for the move of a volume, end by themselves.
      return text.startsWith('waiting ') ? isVolumeWait(text) : text !== ''
    }
    if (errors.length > 0) {
      if (!errors.every(isLack)) return undefined
      return service.Problem?.Code === 'START_FIRST_BLOCKED' ? `${errors[0]}: ${service.Problem.Message}` : errors[0]
    }
    const { Global, GlobalJob } = service.Spec.Mode ?? {}
    const isLate = nowMs - (this.#startedAtMs ?? nowMs) >= FIRST_TASKS_MS
    return slots === 0 && isLate && (Global || GlobalJob) ? nowhere(service.Spec, nodes) : undefined
  }
}

export interface Dependency {
  readonly name: string
  readonly what: string
}

/** Reads a task's error such as "waiting for service a to start, service b to be healthy". */
export function dependenciesIn(error = ''): readonly Dependency[] {
  if (!error.startsWith('waiting for service ')) return []
  return [...error.matchAll(/service (\S+) (to [^,]+)/g)].map(([, name = '', what = '']) => ({ name, what }))
}

function awaitsUpdate({ Spec, PreviousSpec, UpdateStatus, JobStatus }: ServiceJson): boolean {
  // A job has no updates, and its tasks say to which run they belong.
  if (JobStatus) return false
  return !UpdateStatus?.State && !!PreviousSpec && !isDeepStrictEqual(Spec.TaskTemplate, PreviousSpec.TaskTemplate)
}

function graceMs({ Spec }: ServiceJson): number {
  return (Spec.TaskTemplate?.ContainerSpec?.StopGracePeriod ?? DEFAULT_GRACE_NS) / 1e6
}

/** How long the service's own settings can keep all its tasks as they are. */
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

/** Nodes that keep their tasks as they are. */
function idleReason(nodes: readonly NodeJson[]): string {
  const idle = nodes.flatMap(({ ID, Description, Spec, Status }) => {
    const state = Status?.State === 'ready' ? Spec.Availability : Status?.State
    return state === 'active' ? [] : [`${Description?.Hostname ?? ID} (${state})`]
  })
  return idle.length === 0 ? '' : `nodes that take no tasks are ${idle.join(', ')}`
}

/**
 * Explains why no node fits a global service. The managers report no reason, because they create no task if no node
 * fits.
 */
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
  const latest = tasks
    .filter(({ Status }) => Status.Err || Status.Cause)
    .toSorted((a, b) => compareText(b.Status.Timestamp ?? '', a.Status.Timestamp ?? ''))[0]
  return latest ? errorOf(latest) : ''
}
