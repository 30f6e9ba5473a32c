// Decides the next step of a task from its desired state, its last reported status and the state of its container. The same function
// decides when a task starts, changes or is tried again. The texts of messages and errors are those of Docker Swarm.

import type { TaskStatus } from '../api/objects.ts'
import { compareTaskStates, isTerminal, type TaskState } from '../api/spec.ts'
import type { ObservedContainer } from './executor.ts'
import type { Contact } from './leader-contact.ts'

export interface TaskView {
  /** False if the managers do not list the task any more. The task is then stopped like any other, and its container is removed. */
  readonly assigned: boolean
  readonly desired: TaskState
  readonly status: TaskStatus
  /** unknown: the engine has not answered yet, or does not answer now */
  readonly container: ObservedContainer | 'absent' | 'unknown'
  /** whether the task's secrets, configs and networks have arrived */
  readonly dependencies: 'present' | 'missing'
  /** the container is being stopped because its health check failed */
  readonly unhealthy: boolean
  /** `due`: clients may still be connected to the task; their connections should end before the container gets its stop signal */
  readonly drain: 'none' | 'due'
  /** undefined: the task may run without a leader */
  readonly contact?: Contact['kind'] | undefined
}

export type Step =
  /** The task needs no step until something changes. */
  | { readonly kind: 'rest' }
  /** Sets a new status; with an error, the task has failed. */
  | { readonly kind: 'report'; readonly state: TaskState; readonly message: string; readonly error: string }
  | { readonly kind: 'prepare' }
  | { readonly kind: 'start'; readonly container: ObservedContainer }
  /** Waits until the end point is withdrawn on all nodes and its connections have ended. Both waits are limited. */
  | { readonly kind: 'drain' }
  | { readonly kind: 'stop'; readonly container: ObservedContainer; readonly why: 'wanted' | 'unhealthy' }
  | { readonly kind: 'remove'; readonly container: ObservedContainer }
  /** Nothing of the task is left, so its entry is removed. */
  | { readonly kind: 'forget' }

const REST: Step = { kind: 'rest' }
const DRAINING = 'draining'
export const UNHEALTHY = 'dockerexec: unhealthy container'
const ALONE = 'the node stopped the task, because it had no contact with the managers for too long'
const DESTROYED = 'dockerexec: container destroyed'

export function nextStep(view: TaskView): Step {
  const { container, status, desired } = view
  if (!view.assigned) {
    if (container === 'unknown') return REST
    if (container === 'absent') return { kind: 'forget' }
    if (container.state !== 'running') return { kind: 'remove', container }
    const serves = view.drain === 'due' && status.state === 'running' && container.health !== 'unhealthy'
    return serves && view.contact !== 'lost' ? { kind: 'drain' } : stop(container)
  }
  const running = typeof container === 'object' && container.state === 'running'
  if (isTerminal(status.state)) return running ? stop(container) : REST
  // The reason is stored before the stop, so that neither a restart of the worker nor a new session makes it a normal exit.
  if (status.error === ALONE) {
    if (container === 'unknown') return REST
    return running ? stop(container) : failure(status, ALONE)
  }
  if (running && view.contact === 'lost')
    return { kind: 'report', state: status.state, message: status.message, error: ALONE }
  if (compareTaskStates(desired, 'complete') > 0) {
    if (container === 'unknown') return REST
    if (!running) return report('shutdown', 'shutdown')
    if (view.drain === 'none' || status.state !== 'running' || container.health === 'unhealthy') return stop(container)
    return status.message === DRAINING ? { kind: 'drain' } : report('running', DRAINING)
  }
  switch (status.state) {
    case 'new':
    case 'pending':
    case 'assigned':
      return report('accepted', 'accepted')
    case 'accepted':
      return report('preparing', 'preparing')
    case 'preparing':
      if (container === 'unknown') return REST
      if (container !== 'absent') return report('ready', 'prepared')
      return view.dependencies === 'present' ? { kind: 'prepare' } : REST
    case 'ready':
      return compareTaskStates(desired, 'ready') > 0 ? report('starting', 'starting') : REST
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

/**
 * The status of a task whose step has failed, if trying again would be useless. The state is REJECTED if the container was not being
 * started yet, otherwise FAILED. The message stays the same.
 */
export function failure(status: TaskStatus, error: string): Step & { kind: 'report' } {
  const state = compareTaskStates(status.state, 'starting') < 0 ? 'rejected' : 'failed'
  return { kind: 'report', state, message: status.message, error }
}

function whileStarting(view: TaskView): Step {
  const { container } = view
  if (container === 'unknown') return REST
  if (container === 'absent') return failure(view.status, DESTROYED)
  switch (container.state) {
    case 'created':
      return start(view, container)
    case 'running':
      if (container.health === 'starting') return REST
      if (container.health === 'unhealthy') return { kind: 'stop', container, why: 'unhealthy' }
      return report('running', 'started')
    case 'exited': {
      const error = exitError(container, view.unhealthy)
      return error === '' ? report('running', 'started') : failure(view.status, error)
    }
  }
}

function whileRunning(view: TaskView): Step {
  const { container } = view
  if (container === 'unknown') return REST
  if (container === 'absent') return failure(view.status, DESTROYED)
  switch (container.state) {
    case 'created':
      return start(view, container)
    case 'running':
      return container.health === 'unhealthy' ? { kind: 'stop', container, why: 'unhealthy' } : REST
    case 'exited': {
      const error = exitError(container, view.unhealthy)
      return error === '' ? report('complete', 'finished') : failure(view.status, error)
    }
  }
}

function exitError(container: ObservedContainer, unhealthy: boolean): string {
  const cause = unhealthy ? UNHEALTHY : container.error
  if (container.exitCode === 0) return cause
  return `task: non-zero exit (${container.exitCode})${cause === '' ? '' : `: ${cause}`}`
}

function start({ contact = 'recent' }: TaskView, container: ObservedContainer): Step {
  return contact === 'recent' ? { kind: 'start', container } : REST
}

function stop(container: ObservedContainer): Step {
  return { kind: 'stop', container, why: 'wanted' }
}

function report(state: TaskState, message: string): Step {
  return { kind: 'report', state, message, error: '' }
}
