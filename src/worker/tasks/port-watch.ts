// Tracks the TCP ports on which one running container listens. No event reports a new listener, so it polls: often while the task waits for
// its ports, then less often as the task ages. Reading the ports is costly, so it is skipped if nothing seems changed.

import { LIMITS } from '../../api/limits.ts'
import { HOLD_MAX_MS } from '../../api/networks/data-plane.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import { CLOSED_MAX_MS, closedPorts, LISTEN_MAX_MS, mayBeRandom, targetPorts } from '../../api/tasks/listening.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { Executor, Listeners, ObservedContainer } from '../executor.ts'
import { type ListenWait, listenWait, passesCheck } from './listen-wait.ts'
import { hasUsedUpRetries, type ListeningChecks, withStreak } from './listening-checks.ts'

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
  closed: { share: 1 / 20, leastMs: 100, mostMs: 2_000 },
  opening: { share: 0, leastMs: 500, mostMs: 500 },
  importing: { share: 1 / 10, leastMs: 500, mostMs: 5_000 },
  running: { share: 1 / 2, leastMs: 500, mostMs: 300_000 },
}
/**
 * For this long after the watch begins, every poll reads the ports, even if the number of sockets is unchanged: a starting program may
 * replace one listener by another. The frequent polls of `PACE.opening` do so only when the task's age has doubled, and at HOLD_MAX_MS.
 */
const SETUP_MS = 60_000
/** A program that listens within this time causes no report before the one that it runs. */
const QUICK_START_MS = 300
/** Shorter than the default monitor period, so that `up` can name a listener on loopback. */
const LOOPBACK_NOTICE_MS = 3_000
const NOWHERE: Listeners = { ports: [], isOnLoopback: false }

export class PortWatch {
  readonly #options: PortWatchOptions
  #task: Task
  #container: ObservedContainer
  readonly #startedMs: number
  #sinceMs: number
  #ports: readonly number[] | undefined
  #quick: readonly number[] | undefined
  #isOnLoopback: boolean
  /** Whether the task runs, and a port that the next poll finds has opened within HOLD_MAX_MS. */
  #isInTime = false
  #wait: ListenWait
  #waitsOnlyForPorts = false
  #missed: readonly number[]
  /** set while the program listens on the task's `failsOnPorts` */
  #checks: ListeningChecks | undefined
  #lastLook: { readonly atMs: number; readonly sockets: number | undefined } | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: PortWatchOptions) {
    const { task, container, status, clock } = options
    const isStarting = status.state === 'starting'
    this.#options = options
    this.#task = task
    this.#container = container
    this.#startedMs = clock.nowMs()
    this.#sinceMs = this.#startedMs
    this.#ports = status.listeningPorts ?? (isStarting ? [] : undefined)
    this.#quick = status.quickPorts
    this.#isOnLoopback = status.isOnLoopback === true
    this.#missed = status.missedPorts ?? []
    this.#wait = isStarting ? listenWait(task, container, NOWHERE, 0) : { kind: 'over', missed: [] }
    this.#lookIn(isStarting && !this.isWaiting ? this.#pace.leastMs : 0)
  }

  /** Whether the task must not count as running yet. */
  get isWaiting(): boolean {
    return this.#wait.kind !== 'over'
  }

  /** Whether nothing else has kept the task from running. Its ports are then reported early, so that its peers can find it. */
  get waitsOnlyForPorts(): boolean {
    return this.#waitsOnlyForPorts
  }

  /** Whether the health check has used up its retries while the program listened on the task's `failsOnPorts`. */
  get hasFailedWhileListening(): boolean {
    return this.#checks !== undefined && hasUsedUpRetries(this.#checks, this.#container.streak)
  }

  /** Call this when the task or its container may have changed: the leader revises the expected ports, and the health changes. */
  follow(task: Task, container: ObservedContainer): void {
    this.#task = task
    this.#container = container
    this.#checks = this.#checks && task.failsOnPorts && withStreak(this.#checks, container.streak)
  }

  get facts(): Pick<TaskStatus, 'listeningPorts' | 'quickPorts' | 'missedPorts' | 'isOnLoopback'> {
    return {
      ...(this.#ports && { listeningPorts: this.#ports }),
      ...(this.#quick && { quickPorts: this.#quick }),
      ...(this.#missed.length > 0 && { missedPorts: this.#missed }),
      ...(this.#isOnLoopback && this.#ports?.length === 0 && { isOnLoopback: true }),
    }
  }

  /** Call this when the task can get traffic. Polls quickly again, since the last poll may be old after a long start. */
  hurry(): void {
    this.#sinceMs = this.#options.clock.nowMs()
    this.#isInTime = this.#quickForMs > 0
    this.#noteQuick()
    if (this.#timer) this.#lookIn(this.#pace.leastMs)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** The task's public ports, while it listens on none of them. */
  get #lacked(): readonly number[] {
    const { exposedPorts = [] } = this.#container
    return closedPorts(this.#task.publicPorts, { listeningPorts: this.#ports ?? [], exposedPorts })
  }

  get #isPublic(): boolean {
    const { endpoint, httpRole } = this.#task
    return targetPorts(endpoint?.spec).length > 0 || httpRole === 'backend'
  }

  /** For how much longer the start counts as quick. */
  get #quickForMs(): number {
    return this.#startedMs + HOLD_MAX_MS - this.#options.clock.nowMs()
  }

  get #pace(): (typeof PACE)['waiting'] {
    const ageMs = this.#options.clock.nowMs() - this.#sinceMs
    const isYoung = ageMs < SETUP_MS
    const mayHoldClients = this.#quickForMs > 0 && this.#task.heldPorts?.some((port) => !this.#ports?.includes(port))
    if ((this.isWaiting && isYoung) || mayHoldClients) return PACE.waiting
    // Until the first listener is known, an update would not wait for the ports of the new tasks.
    const isSilent = this.#ports?.length === 0 && (this.#isPublic || (isYoung && this.#task.followsListener))
    const mayFailEarly = this.#task.failsOnPorts !== undefined && !passesCheck(this.#container)
    if (this.isWaiting || isSilent || mayFailEarly || this.#lacked.length > 0) return PACE.closed
    // An update that follows at once must know the quick ports.
    if (this.#isInTime && !this.#quick && this.#task.attachments.length > 0) return PACE.opening
    // A migration may be waiting for the first port of a healthy database.
    const mayBeAwaited = this.#ports?.length === 0 && this.#container.health === 'healthy' && ageMs < CLOSED_MAX_MS
    return mayBeAwaited ? PACE.importing : PACE.running
  }

  #noteQuick(): void {
    if (this.#isInTime && this.#ports?.length) this.#quick = this.#ports
    this.#isInTime &&= this.#quickForMs > 0
    if (!this.#isInTime && this.#task.heldPorts?.length) this.#quick ??= []
  }

  #lookIn(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.setTimer(delayMs, () => {
      this.#timer = undefined
      this.#look()
    })
  }

  #look(): void {
    const { executor, clock } = this.#options
    const container = this.#container
    const nowMs = clock.nowMs()
    const sockets = executor.socketCount(container)
    if (this.#isUnchanged(sockets, nowMs)) {
      this.#lookLater()
      return
    }
    this.#lastLook = { atMs: nowMs, sockets }
    void executor.listeningPorts(container).then((listeners) => this.#isClosed || this.#saw(listeners))
  }

  #isUnchanged(sockets: number | undefined, nowMs: number): boolean {
    const last = this.#lastLook
    if (this.isWaiting || this.#missed.length > 0 || sockets === undefined || sockets !== last?.sockets) return false
    const readAtAgeMs = last.atMs - this.#sinceMs
    if (this.#pace === PACE.opening) return this.#quickForMs > 0 && nowMs - last.atMs < readAtAgeMs
    return readAtAgeMs >= SETUP_MS && nowMs - last.atMs < PACE.running.mostMs
  }

  #lookLater(): void {
    const { share, leastMs, mostMs } = this.#pace
    const ageMs = this.#options.clock.nowMs() - this.#sinceMs
    const pauseMs = Math.min(mostMs, Math.max(leastMs, Math.round(ageMs * share)))
    // One poll falls on the limit, so that it tells a quick start from a slow one.
    this.#lookIn(this.#isInTime ? Math.min(pauseMs, Math.ceil(this.#quickForMs)) : pauseMs)
  }

  /** @param listeners undefined once the container has exited. The task then keeps waiting, since a busy engine reports the exit later. */
  #saw(listeners: Listeners | undefined): void {
    const { clock, onChange } = this.#options
    const nowMs = clock.nowMs()
    const ageMs = nowMs - this.#sinceMs
    const news = (): string => JSON.stringify([this.facts, this.isWaiting, this.#waitsOnlyForPorts])
    const before = news()
    const lacked = this.#lacked
    const ports = listeners?.ports.slice(0, LIMITS.listeningPorts)
    if (ports && isNews(ports, this.#ports, lacked)) this.#ports = ports
    // An earlier report would cost an entry in the Raft log for each program that opens its loopback port first.
    if (listeners && ageMs >= LOOPBACK_NOTICE_MS)
      this.#isOnLoopback = listeners.isOnLoopback && (this.#isPublic || lacked.length > 0)
    const listensAsBefore = this.#task.failsOnPorts?.every((port) => listeners?.ports.includes(port))
    this.#checks = listensAsBefore ? (this.#checks ?? { sinceMs: clock.wallMs() }) : undefined
    if (this.#isInTime) this.#noteQuick()
    if (this.isWaiting) {
      this.#wait = listenWait(this.#task, this.#container, listeners ?? NOWHERE, ageMs)
      this.#waitsOnlyForPorts ||= ageMs >= QUICK_START_MS && passesCheck(this.#container)
      if (this.#wait.kind === 'over') this.#missed = this.#wait.missed
    }
    if (ageMs >= LISTEN_MAX_MS && this.#missed.length === 0 && passesCheck(this.#container)) this.#missed = this.#lacked
    const expected = [...(this.#task.awaitedPorts ?? []), ...this.#lacked]
    this.#missed = this.#missed.filter((port) => expected.includes(port) && !this.#ports?.includes(port))
    this.#lookLater()
    if (news() !== before) onChange()
  }
}

/**
 * Whether to report the ports. Each report costs an entry in the Raft log, so nothing is reported when one ephemeral port replaces another.
 * Nothing is reported either when the last listener closes, because the program is about to exit.
 */
function isNews(ports: readonly number[], known: readonly number[] | undefined, lacked: readonly number[]): boolean {
  if (!known || ports.some((port) => lacked.includes(port))) return true
  const fixed = (list: readonly number[]): string => list.filter((port) => !mayBeRandom(port)).join()
  return ports.length > known.length || (ports.length > 0 && fixed(ports) !== fixed(known))
}
