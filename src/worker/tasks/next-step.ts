// Decides the next step of a task from its desired state, its last reported status and the state of its container. The same function
// decides when a task starts, changes or is tried again. The texts of messages and errors are those of Docker Swarm.

import type { HookPhase } from '../../api/hooks/task-hooks.ts'
import type { TaskStatus } from '../../api/objects.ts'
import type { RestartPhase } from '../../api/observe/own-restarts.ts'
import { exitText } from '../../api/observe/task-cause.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import { compareTaskStates, isTerminal, type TaskState } from '../../api/spec.ts'
import type { WorkerStatus } from '../../api/worker-task.ts'
import type { ObservedContainer } from '../executor.ts'
import type { Contact } from '../session/leader-contact.ts'
import { passesCheck } from './listen-wait.ts'
import type { OwnerState } from './owner-state.ts'

export interface TaskView {
  /** False if the managers do not list the task any more. The task is then stopped like any other, and its container is removed. */
  readonly assigned: boolean
  readonly desired: TaskState
  readonly status: WorkerStatus
  /** the task's container; `unknown` if the engine has not answered yet, or does not answer now */
  readonly container: ObservedContainer | 'absent' | 'unknown'
  /** whether the task's secrets, configs and networks have arrived */
  readonly dependencies: 'present' | 'missing'
  /** true if the container is being stopped because its health check has failed */
  readonly unhealthy: boolean
  /** true if a user has ordered the task's end without a grace period */
  readonly isKilled?: boolean
  /** `due` if the task must be drained: clients may still be connected, and should finish before the container gets its stop signal */
  readonly drain: 'none' | 'due'
  /** the state of the worker's contact with a leader, for a task that must stop without it; undefined for all other tasks */
  readonly contact?: Contact['kind'] | undefined
  /** true until a leader has said that the task keeps its place after a silence or a restart; a successor may run, so nothing starts */
  readonly mayBeReplaced?: boolean
  /** the phases in which the task has hooks that are not known to have ended */
  readonly dueHooks?: readonly HookPhase[]
  /** true if the container of a `pre_start` step may exist; it may be writing to the task's volumes */
  readonly hasStep?: boolean
  /** true if the engine may have been asked to start the container, also by an earlier worker */
  readonly hasTriedStart?: boolean
  /** true if the task is known never to have run, so that a missing container may be created even after the task was ready */
  readonly mayCreate?: boolean
  /** true if the images are there, and the container is not created before the task's turn */
  readonly isDeferred?: boolean
  /** true while the task's program does not yet listen on the ports that the slot's previous task used */
  readonly awaitsPorts?: boolean
  /** true if a failing health check only takes the task out of load balancing, instead of stopping it */
  readonly checksReadiness?: boolean
  /** true while a container that has never been healthy may still fail its health check */
  readonly isInFirstStart?: boolean
  /** true if clients reach the task although it is still starting */
  readonly hasEarlyTraffic?: boolean
  /** the state of the task whose network namespace this task has joined; undefined if it has its own */
  readonly owner?: OwnerState | undefined
}

type StopReason = 'wanted' | 'unhealthy' | 'killed'

export type Step =
  /** The task needs no step until something changes, or until `forMs` have passed. */
  | { readonly kind: 'rest'; readonly forMs?: number }
  /** Sets a new status; with an error, the task has failed. */
  | {
      readonly kind: 'report'
      readonly state: TaskState
      readonly message: string
      readonly error: string
      readonly restartPhase?: RestartPhase
      readonly isUnconfirmed?: true
    }
  | { readonly kind: 'prepare' }
  | { readonly kind: 'start'; readonly container: ObservedContainer }
  /** Asks the engine and the volumes whether the ended container may start again (restart-step.ts). */
  | { readonly kind: 'check-restart'; readonly container: ObservedContainer }
  | { readonly kind: 'restart'; readonly container: ObservedContainer }
  /** Runs the hooks of one phase. For `pre_stop`, `why` is the reason for the stop that follows. */
  | {
      readonly kind: 'hooks'
      readonly container: ObservedContainer
      readonly phase: HookPhase
      readonly why?: StopReason
    }
  | { readonly kind: 'remove-steps' }
  /**
   * Waits until all nodes have taken the task out of load balancing, and then until its connections have ended. Each wait has a time limit.
   */
  | { readonly kind: 'drain' }
  | { readonly kind: 'stop'; readonly container: ObservedContainer; readonly why: StopReason }
  | { readonly kind: 'remove'; readonly container: ObservedContainer }
  /** Nothing of the task is left, so its entry is removed. */
  | { readonly kind: 'forget' }

const REST: Step = { kind: 'rest' }
const DRAINING = 'draining'
export const UNHEALTHY = 'dockerexec: unhealthy container'
export const ALONE = 'the node stopped the task, because it had no contact with the managers for too long'
const OWNER_ENDED = 'stopped with the task whose network it shared'
const DESTROYED = 'dockerexec: container destroyed'

export function nextStep(view: TaskView): Step {
  if (view.hasStep && view.container !== 'unknown' && !needsSteps(view)) {
    const isFenced =
      view.assigned && view.contact === 'lost' && view.status.state === 'starting' && view.status.error === ''
    return isFenced ? alone(view.status) : { kind: 'remove-steps' }
  }
  const { container } = view
  if (view.isKilled && typeof container === 'object' && container.state === 'running')
    return { kind: 'stop', container, why: 'killed' }
  return afterPreStop(view, containerStep(view))
}

/** Why a wanted task that does not run yet has no next step; undefined if it is the leader that holds it back. */
export function restReason(view: TaskView): WorkerWait['For'] | undefined {
  const { container, status, desired, owner = 'ready' } = view
  if (status.state === 'ready' && desired === 'ready') return undefined
  if (container === 'unknown') return 'engine'
  if (container !== 'absent' && container.state === 'running')
    return passesCheck(container) ? 'listener' : 'health-check'
  if (!mayBegin(view)) return 'leader'
  if (container === 'absent') return 'secrets'
  return owner === 'ready' ? undefined : 'owner'
}

/** The next step towards the end of a running container. */
export function stopStep(view: TaskView, container: ObservedContainer): Step {
  return afterPreStop(view, stop(container))
}

function afterPreStop(view: TaskView, step: Step): Step {
  return step.kind === 'stop' && runsPreStop(view) ? { ...step, kind: 'hooks', phase: 'pre_stop' } : step
}

function needsSteps(view: TaskView): boolean {
  const { assigned, container, status, desired, contact } = view
  const isWanted = assigned && compareTaskStates(desired, 'complete') <= 0 && contact !== 'lost'
  const isAhead = typeof container === 'object' ? container.state === 'created' : view.mayCreate === true
  return isWanted && isAhead && !isTerminal(status.state) && status.error === '' && isDue(view, 'pre_start')
}

/**
 * Whether to run `pre_stop` before the stop. It is skipped if the task stops for lack of contact with a leader, or already counts as ended.
 * Managers do not wait for such a task, so its successor may be about to start.
 */
function runsPreStop(view: TaskView): boolean {
  const { status, contact } = view
  return isDue(view, 'pre_stop') && contact !== 'lost' && status.error !== ALONE && !isTerminal(status.state)
}

function isDue({ dueHooks = [] }: TaskView, phase: HookPhase): boolean {
  return dueHooks.includes(phase)
}

function containerStep(view: TaskView): Step {
  const { container, status, desired } = view
  if (!view.assigned) {
    if (container === 'unknown') return REST
    if (container === 'absent') return { kind: 'forget' }
    if (container.state !== 'running') return { kind: 'remove', container }
    const serves = view.drain === 'due' && status.state === 'running' && !failsLiveness(view, container)
    return serves && view.contact !== 'lost' ? { kind: 'drain' } : stop(container)
  }
  const running = typeof container === 'object' && container.state === 'running'
  if (isTerminal(status.state)) return running ? stop(container) : REST
  // A task with an error is stopped and then fails. The error was stored before the stop, so that the stop does not look like a normal exit
  // after a worker restart or in a new session. If the task is still starting, the error comes from a hook.
  if (status.error === ALONE || (status.state === 'starting' && status.error !== '')) {
    if (container === 'unknown') return REST
    return running ? stop(container) : failure(status, status.error)
  }
  if (running && view.contact === 'lost') return alone(status)
  if (compareTaskStates(desired, 'complete') > 0) {
    if (container === 'unknown') return REST
    // The engine may still be working on the start. Only a removal makes sure that the container does not run after the task has given up
    // its addresses and volumes.
    if (view.hasTriedStart && container !== 'absent' && container.state === 'created')
      return { kind: 'remove', container }
    if (!running) return report('shutdown', 'shutdown')
    if (view.drain === 'due' && view.hasEarlyTraffic) return { kind: 'drain' }
    if (view.drain === 'none' || status.state !== 'running' || failsLiveness(view, container)) return stop(container)
    return status.message === DRAINING ? { kind: 'drain' } : report('running', DRAINING)
  }
  if (endsWithOwner(view)) return running ? stop(container) : report('shutdown', OWNER_ENDED)
  switch (status.state) {
    case 'new':
    case 'pending':
    case 'assigned':
      return report('accepted', 'accepted')
    case 'accepted':
      return report('preparing', 'preparing')
    case 'preparing':
      if (container === 'unknown') return REST
      if (container !== 'absent' || view.isDeferred) return report('ready', 'prepared')
      return view.dependencies === 'present' && !view.mayBeReplaced ? { kind: 'prepare' } : REST
    case 'ready':
      return whileReady(view)
    case 'starting':
      return whileStarting(view)
    case 'running':
      return whileRunning(view)
    case 'complete':
    case 'shutdown':
    case 'failed':
    case 'rejected':
    case 'remove':
    case 'orphaned':
      return REST // ended tasks were handled above
  }
}

/** A task that has not started waits until a stopping owner has ended, or the managers might bind its successor to the same owner. */
function endsWithOwner({ owner, container }: TaskView): boolean {
  if (container === 'unknown') return false
  const isGoing = owner === 'stopping' || owner === 'restarting'
  return owner === 'ended' || (isGoing && container !== 'absent' && container.state !== 'created')
}

/**
 * The status of a task whose step has failed, if trying again would be useless. The state is REJECTED if the container was not being
 * started yet, otherwise FAILED. The message stays the same.
 */
export function failure(status: TaskStatus, error: string): Step & { kind: 'report' } {
  const state = compareTaskStates(status.state, 'starting') < 0 ? 'rejected' : 'failed'
  return { kind: 'report', state, message: status.message, error }
}

/** A removed container is created again at once, so that its image is back before the old task stops. */
function whileReady(view: TaskView): Step {
  const hasTurn = compareTaskStates(view.desired, 'ready') > 0
  if (view.container === 'absent' && view.mayCreate) return hasTurn || !view.isDeferred ? create(view) : REST
  // The leader assumes that a `starting` task has a process.
  const isHeldBack = view.mayBeReplaced && typeof view.container === 'object' && view.container.state === 'created'
  return hasTurn && view.container !== 'unknown' && !isHeldBack ? report('starting', 'starting') : REST
}

function mayBegin({ contact = 'recent', mayBeReplaced }: TaskView): boolean {
  return contact === 'recent' && !mayBeReplaced
}

function create(view: TaskView): Step {
  return view.dependencies === 'present' && mayBegin(view) ? { kind: 'prepare' } : REST
}

function whileStarting(view: TaskView): Step {
  const { container } = view
  if (container === 'unknown') return REST
  if (container === 'absent') return view.mayCreate ? create(view) : failure(view.status, DESTROYED)
  switch (container.state) {
    case 'created':
      if (view.owner !== undefined && view.owner !== 'ready' && !view.hasStep) return REST
      return isDue(view, 'pre_start') ? preStart(view, container) : start(view, container)
    case 'running':
      if (isUnhealthy(view, container)) return { kind: 'stop', container, why: 'unhealthy' }
      if (isDue(view, 'post_start')) return { kind: 'hooks', container, phase: 'post_start' }
      return view.awaitsPorts ? REST : healthStep(view.status, container)
    case 'exited': {
      const error = exitError(container, view.unhealthy)
      if (error !== '') return failure(view.status, error)
      // Ask the executor for the `post_start` hooks even now: only it knows whether they had ended before the container did.
      return isDue(view, 'post_start')
        ? { kind: 'hooks', container, phase: 'post_start' }
        : report('running', 'started')
    }
  }
}

/** All decisions of the managers wait for `running`, so an early check alone never leads there. */
function healthStep(status: TaskStatus, container: ObservedContainer): Step {
  if (passesCheck(container)) return report('running', 'started')
  const { isUnconfirmed } = container
  // A restarted worker has not repeated the early check yet, so only the engine's verdict ends the traffic.
  if (status.isUnconfirmed ? container.health !== 'unhealthy' : !isUnconfirmed) return REST
  return { kind: 'report', state: 'starting', message: 'starting', error: '', ...(isUnconfirmed && { isUnconfirmed }) }
}

function whileRunning(view: TaskView): Step {
  const { container } = view
  if (container === 'unknown') return REST
  if (container === 'absent') return failure(view.status, DESTROYED)
  switch (container.state) {
    case 'created':
      return start(view, container)
    case 'running':
      return isUnhealthy(view, container) ? { kind: 'stop', container, why: 'unhealthy' } : REST
    case 'exited': {
      const error = exitError(container, view.unhealthy)
      return error === '' ? report('complete', 'finished') : failure(view.status, error)
    }
  }
}

/** Whether the container must be stopped as unhealthy. Once that is decided, a check that succeeds during `pre_stop` does not change it. */
export function isUnhealthy(view: TaskView, container: ObservedContainer): boolean {
  return failsLiveness(view, container) || (view.unhealthy && container.hasPreStop === true)
}

function failsLiveness({ checksReadiness, isInFirstStart }: TaskView, { health }: ObservedContainer): boolean {
  return health === 'unhealthy' && !checksReadiness && !isInFirstStart
}

export function exitError(container: ObservedContainer, unhealthy: boolean): string {
  const cause = unhealthy ? UNHEALTHY : container.error
  if (container.exitCode === 0) return cause
  return `${exitText(container.exitCode)}${cause === '' ? '' : `: ${cause}`}`
}

function start(view: TaskView, container: ObservedContainer): Step {
  return mayBegin(view) && (view.owner ?? 'ready') === 'ready' ? { kind: 'start', container } : REST
}

function preStart(view: TaskView, container: ObservedContainer): Step {
  return view.hasStep || mayBegin(view) ? { kind: 'hooks', container, phase: 'pre_start' } : REST
}

function alone({ state, message }: TaskStatus): Step {
  return { kind: 'report', state, message, error: ALONE }
}

function stop(container: ObservedContainer): Step {
  return { kind: 'stop', container, why: 'wanted' }
}

function report(state: TaskState, message: string): Step {
  return { kind: 'report', state, message, error: '' }
}
