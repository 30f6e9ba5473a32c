// Tracks the TCP ports on which one running container listens. No event reports a new listener, so it polls: often while the task waits for
// its ports, then less often as the task ages. Reading the ports is costly, so it is skipped if nothing seems changed.

import { LIMITS } from '../../api/limits.ts'
import { mayBeRandom } from '../../api/listening.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { Executor, ObservedContainer } from '../executor.ts'
import { listenWait } from './listen-wait.ts'

export interface PortWatchOptions {
  readonly task: Task
  readonly container: ObservedContainer
  /** the last reported status, which may be from before a restart of the worker */
  readonly status: TaskStatus
  readonly executor: Pick<Executor, 'listeningPorts' | 'socketCount'>
  readonly onChange: () => void
  readonly clock: Clock
}

/** The pause between two polls is `share` times the time since the watch began, but between `leastMs` and `mostMs`. */
const PACE = {
  waiting: { share: 1 / 20, leastMs: 20, mostMs: 250 },
  running: { share: 1 / 2, leastMs: 500, mostMs: 300_000 },
}
/**
 * For this long after the watch begins, every poll reads the ports, even if the number of sockets is unchanged: a starting program may
 * replace one listener by another.
 */
const SETUP_MS = 60_000

export class PortWatch {
  readonly #options: PortWatchOptions
  #sinceMs: number
  #changedMs: number
  #ports: readonly number[] | undefined
  #missed: readonly number[]
  #isWaiting: boolean
  #lastLook: { readonly atMs: number; readonly sockets: number | undefined } | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: PortWatchOptions) {
    const { task, container, status, clock } = options
    const isStarting = status.state === 'starting'
    this.#options = options
    this.#sinceMs = clock.nowMs()
    this.#changedMs = this.#sinceMs
    this.#ports = status.listeningPorts ?? (isStarting ? [] : undefined)
    this.#missed = status.missedPorts ?? []
    this.#isWaiting = isStarting && listenWait(task, container, { ports: [], ageMs: 0, steadyMs: 0 }).kind === 'waits'
    this.#lookIn(isStarting && !this.#isWaiting ? PACE.running.leastMs : 0)
  }

  /** Whether the task must not count as running yet. */
  get isWaiting(): boolean {
    return this.#isWaiting
  }

  get facts(): Pick<TaskStatus, 'listeningPorts' | 'missedPorts'> {
    return {
      ...(this.#ports && { listeningPorts: this.#ports }),
      ...(this.#missed.length > 0 && { missedPorts: this.#missed }),
    }
  }

  /** Call this when the task becomes `running`. Polls quickly again, since the last poll may be old after a long start. */
  hurry(): void {
    this.#sinceMs = this.#options.clock.nowMs()
    if (this.#timer) this.#lookIn(PACE.running.leastMs)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #lookIn(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      this.#timer = undefined
      this.#look()
    })
  }

  #look(): void {
    const { container, executor, clock } = this.#options
    const nowMs = clock.nowMs()
    const sockets = executor.socketCount(container)
    if (this.#isUnchanged(sockets, nowMs)) {
      this.#lookLater()
      return
    }
    this.#lastLook = { atMs: nowMs, sockets }
    void executor
      .listeningPorts(container)
      .then((ports) => this.#isClosed || this.#saw(ports?.slice(0, LIMITS.listeningPorts)))
  }

  #isUnchanged(sockets: number | undefined, nowMs: number): boolean {
    const last = this.#lastLook
    if (this.#isWaiting || this.#missed.length > 0 || sockets === undefined || sockets !== last?.sockets) return false
    return last.atMs - this.#sinceMs >= SETUP_MS && nowMs - last.atMs < PACE.running.mostMs
  }

  #lookLater(): void {
    const { share, leastMs, mostMs } = this.#isWaiting ? PACE.waiting : PACE.running
    const ageMs = this.#options.clock.nowMs() - this.#sinceMs
    this.#lookIn(Math.min(mostMs, Math.max(leastMs, Math.round(ageMs * share))))
  }

  #saw(ports: readonly number[] | undefined): void {
    const { task, container, clock, onChange } = this.#options
    const nowMs = clock.nowMs()
    const ageMs = nowMs - this.#sinceMs
    const wasWaiting = this.#isWaiting
    const hasChanged = ports !== undefined && isNews(ports, this.#ports)
    if (hasChanged) {
      this.#ports = ports
      this.#changedMs = nowMs
      this.#missed = this.#missed.filter((port) => !ports.includes(port))
    }
    if (wasWaiting) {
      // `ports` is undefined once the container has exited. The task then keeps waiting, since a busy engine reports the
      // exit seconds later.
      const listening = { ports: ports ?? [], ageMs, steadyMs: nowMs - this.#changedMs }
      const wait = listenWait(task, container, listening)
      this.#isWaiting = wait.kind === 'waits'
      if (wait.kind === 'over') this.#missed = wait.missed
    }
    this.#lookLater()
    if (hasChanged || wasWaiting !== this.#isWaiting) onChange()
  }
}

/**
 * Whether to report the ports. Each report costs an entry in the Raft log, so nothing is reported when one ephemeral port replaces another.
 * Nothing is reported either when the last listener closes: the program is about to exit, and its successor needs to know the ports.
 */
function isNews(ports: readonly number[], known: readonly number[] | undefined): boolean {
  if (!known) return true
  const fixed = (list: readonly number[]): string => list.filter((port) => !mayBeRandom(port)).join()
  return ports.length > known.length || (ports.length > 0 && fixed(ports) !== fixed(known))
}
