// Decides whether a started task still waits for its program to listen. Until then the task is `starting`: it gets no traffic, and an
// update does not go on. The leader ends the wait when no other replica serves, by emptying `awaitedPorts`.

import type { Task } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/services/service-labels.ts'
import { closedPorts, LISTEN_MAX_MS, mayBeRandom, targetPorts } from '../../api/tasks/listening.ts'
import type { Listeners, ObservedContainer } from '../executor.ts'

export type ListenWait =
  | { readonly kind: 'waits' }
  /** The wait is over. `missed` are the awaited ports on which the program does not listen; the user is warned about them. */
  | { readonly kind: 'over'; readonly missed: readonly number[] }

const WAITS: ListenWait = { kind: 'waits' }
const OVER: ListenWait = { kind: 'over', missed: [] }

/** @param ageMs time since the worker first saw the container run */
export function listenWait(task: Task, container: ObservedContainer, listeners: Listeners, ageMs: number): ListenWait {
  const { awaitedPorts: awaited = [], publicPorts } = task
  const { ports, isOnLoopback } = listeners
  const { health, exposedPorts = [] } = container
  if (awaited.length === 0) return OVER
  if (closedPorts(publicPorts, { listeningPorts: ports, exposedPorts }).length > 0) {
    // This wait has no limit, because the leader ends the update.
    const mayAwaitLock = publicPorts?.mayAwaitLock && ports.length === 0 && !isOnLoopback
    if (!mayAwaitLock || !passesCheck(container)) return WAITS
  }
  if (health !== 'none') return OVER

  const fixed = [...targetPorts(task.endpoint?.spec), ...exposedPorts]
  const isRandom = (port: number): boolean => mayBeRandom(port) && !fixed.includes(port)
  const missing = awaited.filter((port) => !ports.includes(port) && !(isRandom(port) && ports.some(isRandom)))
  // The wait must not make an update miss its deadline.
  const maxMs = Math.min(LISTEN_MAX_MS, (progressDeadlineMs(task.serviceLabels) ?? Infinity) / 2)
  if (missing.length > 0 && ageMs < maxMs) return WAITS
  return { kind: 'over', missed: missing.filter((port) => !isRandom(port)) }
}

export function passesCheck({ health }: ObservedContainer): boolean {
  return health === 'none' || health === 'healthy'
}
