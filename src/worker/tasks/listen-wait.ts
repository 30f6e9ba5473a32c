// Decides whether a started task without a health check still waits for its program to listen. Until then the task is `starting`: it gets
// no traffic, and an update does not go on.

import { LISTEN_MAX_MS, MOVED_AFTER_MS, mayBeRandom, targetPorts } from '../../api/listening.ts'
import type { Task } from '../../api/objects.ts'
import { progressDeadlineMs } from '../../api/service-labels.ts'
import type { ObservedContainer } from '../executor.ts'

export interface Listening {
  readonly ports: readonly number[]
  /** time since the worker first saw the container run */
  readonly ageMs: number
  /** time since the set of listening ports last changed */
  readonly steadyMs: number
}

export type ListenWait =
  | { readonly kind: 'waits' }
  /** The wait is over. `missed` are the awaited ports on which the program does not listen; the user is warned about them. */
  | { readonly kind: 'over'; readonly missed: readonly number[] }

const WAITS: ListenWait = { kind: 'waits' }
const OVER: ListenWait = { kind: 'over', missed: [] }
/**
 * How long a task waits for its program to listen on any port, if its predecessor's ports are unknown because an older node did not report
 * them. The times are short, because the program may never listen.
 */
const GUESS_MS = { withClients: 10_000, restarted: 2_000 }

export function listenWait(task: Task, container: ObservedContainer, listening: Listening): ListenWait {
  if (container.health !== 'none') return OVER
  const { awaitedPorts: awaited } = task
  const { ports, ageMs, steadyMs } = listening
  // The wait must not make an update miss its deadline.
  const maxMs = Math.min(LISTEN_MAX_MS, (progressDeadlineMs(task.serviceLabels) ?? Infinity) / 2)
  if (!awaited) return ports.length === 0 && ageMs < Math.min(maxMs, guessMs(task, container)) ? WAITS : OVER

  const published = targetPorts(task.endpoint?.spec)
  const exposed = container.exposedPorts ?? []
  const isRandom = (port: number): boolean => mayBeRandom(port) && !published.includes(port) && !exposed.includes(port)
  const others = ports.filter((port) => !awaited.includes(port))
  const missing = awaited.filter((port) => !ports.includes(port) && !(isRandom(port) && others.some(isRandom)))
  if (missing.length === 0) return OVER
  const missed = missing.filter((port) => !isRandom(port))
  if (ageMs >= maxMs) return { kind: 'over', missed }
  if (missing.some((port) => published.includes(port))) return WAITS

  const isExposed = (port: number): boolean => exposed.includes(port)
  // The program listens on another exposed port, and the old ports are no longer exposed, so the port has changed on purpose.
  if (others.some(isExposed) && !missing.some(isExposed)) return OVER
  // The worker does not know which port an HTTP route uses, so a task behind the proxy waits for all of its predecessor's fixed ports.
  const mayHaveMoved = missed.length === 0 ? ports.length > 0 : !task.httpRole && !others.every(isRandom)
  return mayHaveMoved && steadyMs >= MOVED_AFTER_MS ? { kind: 'over', missed } : WAITS
}

function guessMs({ origin, endpoint, httpRole }: Task, { exposedPorts }: ObservedContainer): number {
  if (!origin?.predecessorId) return 0
  if (httpRole || targetPorts(endpoint?.spec).length > 0) return GUESS_MS.withClients
  return origin.kind === 'restart' && exposedPorts ? GUESS_MS.restarted : 0
}
