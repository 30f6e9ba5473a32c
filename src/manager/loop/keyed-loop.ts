// Drives a controller: turns events into keys, reconciles the keys in order and in short slices, and proposes the resulting transactions. A
// key with unanswered proposals waits, so that its transactions never conflict with each other; other keys continue. Failed transactions
// are retried or shown to the user.

import { backoffMs } from '../../lib/async/backoff.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { AwakeClock, realClock } from '../../lib/time/awake-clock.ts'
import type { Timer } from '../../lib/time/clock.ts'
import { SteadyTime } from '../../lib/time/steady-time.ts'
import type { StoreEvent } from '../store/types.ts'
import type { Controller, Decision, Problem, ReconcileContext } from './controller.ts'
import type { LoopOptions } from './loop-options.ts'
import type { TurnBudget } from './turn-budget.ts'

export interface KeyedLoopOptions extends LoopOptions {
  readonly controller: Controller
  readonly budget: TurnBudget
}

/**
 * Maximum number of keys with unanswered proposals. The proposer refuses transactions when 10,000 are waiting, and all
 * loops together stay well below that.
 */
const MAX_IN_FLIGHT = 256
const RETRY_MS = { first: 20, max: 5_000 }
/** After an error that is not retryable, the key is tried again after this time, or earlier if an event concerns it. */
const QUARANTINE_MS = 60_000
/** After this many failures in a row, a race with other changes is an unlikely cause, so the user is shown a problem. */
const REFUSALS_UNTIL_PROBLEM = 10

/** Codes with which `Store.apply` refuses a transaction because the state has changed since the decision. The loop then decides again. */
export const REFUSALS: ReadonlySet<string> = new Set([
  'OUT_OF_SEQUENCE',
  'NOT_FOUND',
  'EXISTS',
  'NAME_CONFLICT',
  'PORT_CONFLICT',
  'ADDRESS_CONFLICT',
  'VNI_CONFLICT',
  'NODE_NUMBER_CONFLICT',
  'RESOURCES_CONFLICT',
  'IN_USE',
])

/** Errors of proposals while this manager loses the leadership. The loop is stopped soon, and until then it is safe to decide again. */
const LEADERSHIP: ReadonlySet<string> = new Set(['NOT_LEADER', 'NO_LEADER', 'PROPOSAL_DROPPED', 'PROPOSAL_UNKNOWN'])

export class KeyedLoop {
  readonly name: string
  readonly #options: KeyedLoopOptions
  readonly #queue = new Set<string>()
  /** the next queued keys, in reverse order; cached because sorting the whole queue for each slice would take longer than the slice */
  #round: string[] = []
  readonly #inFlight = new Set<string>()
  /** keys that a new event concerned while their proposals were unanswered; they are reconciled again after the answers */
  readonly #again = new Set<string>()
  readonly #timers = new Map<string, Timer>()
  readonly #failures = new Map<string, number>()
  readonly #problems = new Map<string, Problem>()
  readonly #pending = new Set<Promise<void>>()
  #time: SteadyTime | undefined
  #wake: (() => void) | undefined
  #stopped = true
  #rescan = false

  constructor(options: KeyedLoopOptions) {
    this.#options = options
    this.name = options.controller.name
    options.controller.attach?.((key) => this.#enqueue(key))
  }

  /** Keys that cannot make progress, with the reason. The loop tries them again every minute and after each event that concerns them. */
  problems(): ReadonlyMap<string, Problem> {
    return this.#problems
  }

  /** The number of keys that are queued, and of those with unanswered proposals, for the metrics. */
  depth(): { readonly queued: number; readonly inFlight: number } {
    return { queued: this.#queue.size, inFlight: this.#inFlight.size }
  }

  /** Runs until `signal` aborts, then waits until all proposals are answered. Can run again in a later term. */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    if (signal.aborted) return
    const { subscribe, budget } = this.#options
    this.#time = new SteadyTime(this.#options.clock)
    this.#stopped = false
    this.#rescan = true
    const unsubscribe = subscribe((events) => this.#hear(events))
    const stop = () => {
      this.#stopped = true
      this.#wake?.()
    }
    signal.addEventListener('abort', stop, { once: true })
    try {
      while (!this.#stopped) {
        await budget.turn()
        if (this.#rescan) await this.#scan()
        this.#drain()
        if (!this.#hasWork() && !this.#rescan) await this.#idle()
      }
    } finally {
      signal.removeEventListener('abort', stop)
      this.#stopped = true
      unsubscribe()
      for (const timer of this.#timers.values()) timer.cancel()
      this.#timers.clear()
      while (this.#pending.size > 0) await Promise.all(this.#pending)
      for (const memory of [this.#queue, this.#again, this.#failures, this.#problems]) memory.clear()
      this.#round = []
    }
  }

  async #scan(): Promise<void> {
    const { controller, view, budget } = this.#options
    this.#rescan = false
    for (const key of controller.start(view)) {
      if (key !== undefined) this.#enqueue(key)
      if (!budget.hasTime()) await budget.turn()
      if (this.#stopped) return
    }
  }

  /**
   * Queues the keys that the events concern. This runs within `Store.apply`, which must not fail. So if the controller throws an error, the
   * loop reconciles all keys again.
   */
  #hear(events: readonly StoreEvent[]): void {
    const { controller, view, log } = this.#options
    try {
      for (const event of events) {
        if (event.objectKind === 'audit' && !controller.watchesAudit) continue
        for (const key of controller.affected(event, view)) this.#enqueue(key)
      }
    } catch (error) {
      log.error({ loop: this.name, err: error }, 'a controller could not process an event; reconciling all keys again')
      this.#rescan = true
      this.#wake?.()
    }
  }

  #hasWork(): boolean {
    return this.#queue.size > 0 && this.#inFlight.size < MAX_IN_FLIGHT
  }

  #idle(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
      if (this.#stopped) resolve()
    })
  }

  #enqueue(key: string): void {
    if (this.#stopped) return
    if (this.#inFlight.has(key)) {
      this.#again.add(key)
      return
    }
    this.#queue.add(key)
    this.#wake?.()
  }

  #drain(): void {
    const { budget } = this.#options
    if (this.#round.length === 0) this.#round = [...this.#queue].sort().reverse()
    while (!this.#stopped && this.#inFlight.size < MAX_IN_FLIGHT && this.#round.length > 0 && budget.hasTime()) {
      const key = this.#round.pop()!
      this.#queue.delete(key)
      this.#reconcile(key)
    }
  }

  #context(): ReconcileContext {
    const { clock, random } = this.#options
    const stalls = clock instanceof AwakeClock ? clock.stalls : []
    return { nowMs: clock.wallMs(), random, stalls, steadySinceMs: this.#time?.sinceWallMs() }
  }

  #reconcile(key: string): void {
    const { controller, view } = this.#options
    this.#cancelTimer(key)
    const context = this.#context()
    try {
      const decision = controller.reconcile(view, key, context)
      if (decision.requeueAtMs !== undefined) this.#wakeAt(key, decision.requeueAtMs)
      if (decision.transactions.length === 0) this.#succeeded(key)
      else this.#track(key, decision)
    } catch (error) {
      this.#quarantine(key, { code: errorCode(error) ?? 'INTERNAL', message: errorMessage(error) }, error)
    }
  }

  #track(key: string, decision: Decision): void {
    this.#inFlight.add(key)
    const proposed = this.#propose(key, decision).finally(() => this.#pending.delete(proposed))
    this.#pending.add(proposed)
  }

  async #propose(key: string, { transactions, done }: Decision): Promise<void> {
    const { controller, view, proposer, log } = this.#options
    const outcomes = await Promise.allSettled(transactions.map((transaction) => proposer.propose(transaction)))
    const failed = outcomes.find((outcome) => outcome.status === 'rejected')
    if (done && !failed) log.info(done.fields, done.message)
    this.#inFlight.delete(key)
    if (this.#stopped) return
    controller.settled?.(key, view)
    if (failed) this.#failed(key, failed.reason)
    else this.#succeeded(key)
    if (this.#again.delete(key)) this.#enqueue(key)
    this.#wake?.()
  }

  #succeeded(key: string): void {
    this.#failures.delete(key)
    if (this.#problems.delete(key)) this.#report(key, undefined)
  }

  #failed(key: string, error: unknown): void {
    const code = errorCode(error) ?? 'INTERNAL'
    const refused = REFUSALS.has(code)
    const retryable = refused || LEADERSHIP.has(code) || (error instanceof CodedError && error.retryable)
    if (!retryable) {
      this.#again.delete(key)
      this.#quarantine(key, { code, message: errorMessage(error) }, error)
      return
    }
    const failures = (this.#failures.get(key) ?? 0) + 1
    this.#failures.set(key, failures)
    if (failures === REFUSALS_UNTIL_PROBLEM) this.#showProblem(key, { code, message: errorMessage(error) }, error)
    if (refused && failures === 1) {
      this.#enqueue(key)
      return
    }
    this.#again.delete(key)
    const { clock, random } = this.#options
    this.#wakeAt(key, clock.wallMs() + backoffMs(RETRY_MS, failures) * (0.5 + random.float()))
  }

  #quarantine(key: string, problem: Problem, error: unknown): void {
    this.#showProblem(key, problem, error)
    this.#wakeAt(key, this.#options.clock.wallMs() + QUARANTINE_MS)
  }

  #showProblem(key: string, problem: Problem, error: unknown): void {
    if (this.#problems.get(key)?.message === problem.message) return
    this.#problems.set(key, problem)
    this.#options.log.error({ loop: this.name, key, code: problem.code, err: error }, 'reconcile keeps failing')
    this.#report(key, problem)
  }

  #report(key: string, problem: Problem | undefined): void {
    const { controller, view, proposer, log } = this.#options
    const transaction = controller.report?.(view, key, problem, this.#context())
    if (!transaction) return
    const reported = proposer
      .propose(transaction)
      .then(
        () => {},
        (error: unknown) => log.warn({ loop: this.name, key, err: error }, 'could not show the problem on its service'),
      )
      .finally(() => this.#pending.delete(reported))
    this.#pending.add(reported)
  }

  /** @param atMs wall time; converted to monotonic time at once, so that setting the clock later does not move the timer */
  #wakeAt(key: string, atMs: number): void {
    if (this.#stopped) return
    const { clock } = this.#options
    this.#cancelTimer(key)
    const fire = () => {
      this.#timers.delete(key)
      this.#enqueue(key)
    }
    this.#timers.set(key, realClock(clock).setTimer(Math.max(0, Math.ceil(atMs - clock.wallMs())), fire))
  }

  #cancelTimer(key: string): void {
    this.#timers.get(key)?.cancel()
    this.#timers.delete(key)
  }
}
