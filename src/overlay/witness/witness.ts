// Watches this machine while swarmd is stopped (see api/messages/witness.ts), and decides when its containers are lost.

import { MAX_STOPPING_TASKS, type WitnessCommand, type WitnessReport } from '../../api/messages/witness.ts'
import { TIMES, timesAt } from '../../api/times.ts'
import type { Log } from '../../lib/log.ts'
import type { Dialer } from '../../lib/net/connection.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { WitnessLink } from './witness-link.ts'

export interface Observation {
  /** The engine's state, checked after the containers. It is also `gone` if the engine was down at any time since the last observation. */
  readonly engine: 'answers' | 'silent' | 'gone'
  /** tasks whose container has ended */
  readonly ended: readonly string[]
}

export interface WatchedMachine {
  readonly hasLiveRestore: boolean
  look(): Promise<Observation>
  /** Whether the init system says that the machine shuts down. */
  isShuttingDown(): Promise<boolean>
  /** Saves for the next swarmd which tasks have exited on their own. Never throws. */
  record(taskIds: readonly string[]): Promise<void>
}

export interface WitnessOptions {
  readonly order: WitnessCommand
  readonly machine: WatchedMachine
  readonly dialer: Dialer
  readonly clock: Clock
  readonly log: Log
}

const POLL_MS = 100
/** Poll interval after the leader has stopped waiting for this node. Polling then only updates the list of ended tasks. */
const LATE_POLL_MS = 1_000
/** When the machine shuts down, this process waits at most this long for the leader to acknowledge that report before it exits. */
const FINAL_REPORT_MS = 2_000

export class Witness {
  readonly #options: WitnessOptions
  readonly #endMs: number
  readonly #link: WitnessLink
  readonly #over = new AbortController()
  #observation: Observation = { engine: 'answers', ended: [] }
  #isShutDown = false
  #endedByThemselves: readonly string[] = []

  constructor(options: WitnessOptions) {
    this.#options = options
    this.#endMs = options.clock.nowMs() + TIMES.plannedStopMs
    this.#link = new WitnessLink({
      ...options,
      managers: options.order.managers,
      testimony: () => this.#currentReport(),
    })
  }

  /** Runs until `dismiss` or `close`, or until nothing is left to watch. */
  async run(): Promise<void> {
    const { order, machine, clock } = this.#options
    const { signal } = this.#over
    const reporting = this.#link.run(signal)
    if (await machine.isShuttingDown()) this.#shutDown()
    while (!signal.aborted) {
      await this.#look()
      const isLate = clock.nowMs() >= this.#endMs
      if (isLate && (this.#isShutDown || this.#observation.ended.length === order.containers.length)) break
      await sleep(clock, isLate ? LATE_POLL_MS : POLL_MS, signal)
    }
    await reporting
  }

  /** Whether a leader answers the witness within this time. */
  isHeard(withinMs: number): Promise<boolean> {
    return this.#link.isHeard(withinMs)
  }

  /** Ends the witness. Call this when swarmd is back. */
  dismiss(): void {
    this.#over.abort()
  }

  /**
   * Call this when swarmd-net must exit. If the engine has stopped too, the machine is shutting down, and even containers with live-restore
   * will end. Otherwise swarmd-net is only restarting, and the leader waits for swarmd as long as it would without a witness.
   */
  async close(): Promise<void> {
    const { machine, clock } = this.#options
    if (this.#over.signal.aborted) return
    if (!this.#isShutDown) {
      // The engine may have been told to stop at the same time as swarmd-net. Wait two polls, so that `#observation` can show it.
      await sleep(clock, 2 * POLL_MS)
      if (this.#observation.engine === 'gone' || (await machine.isShuttingDown())) this.#shutDown()
    }
    if (this.#isShutDown) await this.#link.isHeard(FINAL_REPORT_MS)
    this.dismiss()
  }

  async #look(): Promise<void> {
    const { order, machine } = this.#options
    const before = this.#observation
    const observation = await machine.look()
    const { engine, ended } = observation
    this.#observation = observation
    const isEmpty = ended.length > 0 && ended.length === order.containers.length
    if (engine === 'gone' && (!machine.hasLiveRestore || isEmpty)) this.#shutDown()
    if (engine !== before.engine || ended.length !== before.ended.length) this.#link.changed()
    if (this.#isShutDown || engine !== 'answers' || ended.length === this.#endedByThemselves.length) return
    this.#endedByThemselves = ended
    await machine.record(ended)
  }

  #shutDown(): void {
    if (this.#isShutDown) return
    this.#isShutDown = true
    this.#options.log.info({}, 'the containers of this node end while swarmd is stopped')
    this.#link.changed()
  }

  #currentReport(): { readonly testimony: WitnessReport; readonly silenceMs: number } | undefined {
    const { order, clock } = this.#options
    const graceMs = this.#endMs - clock.nowMs()
    if (graceMs <= 0) return undefined
    const hasEngine = this.#observation.engine !== 'gone' && !this.#isShutDown
    const silenceMs = Math.min(
      timesAt(order.heartbeatMs).witnessSilenceMs,
      hasEngine ? Infinity : TIMES.witnessWithoutEngineMs,
    )
    if (!this.#isShutDown) return { testimony: { state: 'running', graceMs, silenceMs }, silenceMs }
    const stopping = order.containers.filter(
      ({ taskId, writes }) => writes && !this.#observation.ended.includes(taskId),
    )
    const stoppingTaskIds = stopping.slice(0, MAX_STOPPING_TASKS).map(({ taskId }) => taskId)
    return { testimony: { state: 'shut-down', stoppingTaskIds }, silenceMs }
  }
}
