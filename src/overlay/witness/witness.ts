// Watches this machine while swarmd is stopped (see api/witness.ts), and decides when its containers are lost.

import { MAX_STOPPING_TASKS, PLANNED_STOP_MS, type WitnessOrder, type WitnessReport } from '../../api/witness.ts'
import type { Log } from '../../lib/log.ts'
import type { Dialer } from '../../lib/net/connection.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { WitnessLink } from './witness-link.ts'

export interface Observation {
  /** Asked after the containers were looked at. `gone` also if it was gone at any time since the last look. */
  readonly engine: 'answers' | 'silent' | 'gone'
  /** tasks whose container has ended */
  readonly ended: readonly string[]
}

export interface WatchedMachine {
  readonly hasLiveRestore: boolean
  look(): Promise<Observation>
  /** Whether the init system says that the machine shuts down. */
  isShuttingDown(): Promise<boolean>
  /** Stores for the next swarmd which tasks have ended by themselves. Never throws. */
  record(taskIds: readonly string[]): Promise<void>
}

export interface WitnessOptions {
  readonly order: WitnessOrder
  readonly machine: WatchedMachine
  readonly dialer: Dialer
  readonly clock: Clock
  readonly log: Log
}

const LOOK_MS = 100
/** When the leader has given up the node, looks only serve the record of ended tasks. */
const LATE_LOOK_MS = 1_000
/** A machine that falls silent while its swarmd is stopped is more likely off than cut off, so it gets only part of the heartbeat period. */
const SILENCE_SHARE = 0.6
/** With live-restore, containers outlive their engine. But if the machine then falls silent, it has probably been switched off. */
const SILENCE_WITHOUT_ENGINE_MS = 2_000
/** How long the end of this process waits for the leader to hear of a shutdown. */
const LAST_WORD_MS = 2_000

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
    this.#endMs = options.clock.nowMs() + PLANNED_STOP_MS
    this.#link = new WitnessLink({ ...options, managers: options.order.managers, testimony: () => this.#testimony() })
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
      await sleep(clock, isLate ? LATE_LOOK_MS : LOOK_MS, signal)
    }
    await reporting
  }

  /** Whether a leader answers the witness within this time. */
  isHeard(withinMs: number): Promise<boolean> {
    return this.#link.isHeard(withinMs)
  }

  /** Call this when swarmd is back. */
  dismiss(): void {
    this.#over.abort()
  }

  /**
   * Call this when swarmd-net has to end. If the engine has gone too, the machine shuts down, and even containers with live-restore will
   * end. Otherwise swarmd-net only restarts, and the leader waits for swarmd as long as without a witness.
   */
  async close(): Promise<void> {
    const { machine, clock } = this.#options
    if (this.#over.signal.aborted) return
    if (!this.#isShutDown) {
      // The engine may get its signal in the same moment.
      await sleep(clock, 2 * LOOK_MS)
      if (this.#observation.engine === 'gone' || (await machine.isShuttingDown())) this.#shutDown()
    }
    if (this.#isShutDown) await this.#link.isHeard(LAST_WORD_MS)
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

  #testimony(): { readonly testimony: WitnessReport; readonly silenceMs: number } | undefined {
    const { order, clock } = this.#options
    const graceMs = this.#endMs - clock.nowMs()
    if (graceMs <= 0) return undefined
    const hasEngine = this.#observation.engine !== 'gone' && !this.#isShutDown
    const silenceMs = Math.min(SILENCE_SHARE * order.heartbeatMs, hasEngine ? Infinity : SILENCE_WITHOUT_ENGINE_MS)
    if (!this.#isShutDown) return { testimony: { state: 'running', graceMs, silenceMs }, silenceMs }
    const stopping = order.containers.filter(
      ({ taskId, writes }) => writes && !this.#observation.ended.includes(taskId),
    )
    const stoppingTaskIds = stopping.slice(0, MAX_STOPPING_TASKS).map(({ taskId }) => taskId)
    return { testimony: { state: 'shut-down', stoppingTaskIds }, silenceMs }
  }
}
