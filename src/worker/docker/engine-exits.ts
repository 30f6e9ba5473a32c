// Finds out whether a container exited because its engine or machine shut down. An engine without live-restore stops its containers when it
// shuts down, and does not record this. But it refuses new connections first. So a container has exited on its own if the same engine
// process still accepts a connection afterwards.

import { uptime } from 'node:os'
import { type Clock, parseTime } from '../../lib/time/clock.ts'
import type { ObservedContainer } from '../executor.ts'
import { EngineClient } from './engine-client.ts'

export const ENDED_BY_ENGINE = 'the Docker Engine stopped the container when it shut down'

/** Exit codes for SIGKILL, for SIGTERM, and for a container whose process the engine cannot find, as after a reboot. */
const OUTSIDE_CODES: readonly number[] = [137, 143, 255]

interface EngineRun {
  /**
   * When the engine started. The API does not tell that, so this is the creation time of the default bridge network, which the engine
   * recreates at each start. Empty if the engine has no default bridge.
   */
  readonly startedAt: string
  readonly hasLiveRestore: boolean
  /** wall time at which this engine process was seen to accept connections */
  readonly seenMs: number
}

export class EngineExits {
  readonly #address: string
  readonly #clock: Clock
  readonly #endedTasks: () => Promise<readonly string[]>
  /** the engine process whose containers were listed last; undefined before the first list */
  #listed: EngineRun | undefined
  /** the engine process whose containers are being listed right now; undefined at other times */
  #listing: EngineRun | undefined

  /** @param endedTasks ids of tasks that are known to have exited on their own while swarmd was stopped */
  constructor(address: string, clock: Clock, endedTasks: () => Promise<readonly string[]>) {
    this.#address = address
    this.#clock = clock
    this.#endedTasks = endedTasks
  }

  /** Records which engine process is about to list its containers. Call the result after the listing. Throws as EngineClient does. */
  async lists(engine: EngineClient, signal: AbortSignal): Promise<() => void> {
    const seenMs = this.#clock.wallMs()
    const [startedAt, info] = await Promise.all([this.#askStart(signal), engine.docker(signal).info()])
    const run = { startedAt, seenMs, hasLiveRestore: info.LiveRestoreEnabled === true }
    this.#listing = run
    return () => {
      this.#listed = run
      this.#listing = undefined
    }
  }

  /** Whether the engine had live-restore when its containers were last listed; true if unknown. */
  get hasLiveRestore(): boolean {
    return this.#listed?.hasLiveRestore ?? true
  }

  /** @throws {CodedError} ENGINE_UNAVAILABLE while the engine shuts down */
  async requireRunning(): Promise<void> {
    await this.#askStart()
  }

  /**
   * Whether a shutdown of the engine or machine has ended the container. Call this when the container's exit is first seen.
   * @throws {CodedError} ENGINE_UNAVAILABLE while the engine shuts down; call again after it has restarted
   */
  async wasEnded({ taskId, exitCode }: ObservedContainer, finishedAt: string): Promise<boolean> {
    const [before, listing] = [this.#listed, this.#listing]
    const run = before ?? listing
    if (!run) return false
    // An engine with live-restore recreates its bridge only if no container has survived the restart. With such an engine, an exit code
    // that is not in OUTSIDE_CODES means that the program has ended by itself.
    if (run.hasLiveRestore && !(listing?.startedAt && OUTSIDE_CODES.includes(exitCode))) return false
    const finishedMs = parseTime(finishedAt)
    const startedAt = listing && finishedMs < listing.seenMs ? listing.startedAt : await this.#askStart()
    // If the engine has no default bridge, the only sign of a restart is that the connection to it was lost.
    if (before) return startedAt !== before.startedAt || (startedAt === '' && listing !== undefined)
    return parseTime(startedAt) > finishedMs && !(await this.#endedTasks()).includes(taskId)
  }

  /** Whether the machine has rebooted since `time`, or the engine has restarted and no container survived. */
  async hasRestartedSince(time: string): Promise<boolean> {
    const bootMs = this.#clock.wallMs() - uptime() * 1_000
    return bootMs > parseTime(time) || parseTime(await this.#askStart()) > parseTime(time)
  }

  /** Asks for the engine's `startedAt`. Uses a new connection, because an engine that is shutting down still answers on old ones. */
  async #askStart(signal?: AbortSignal): Promise<string> {
    const engine = new EngineClient(this.#address)
    try {
      const networks = await engine.docker(signal).listNetworks({ filters: { type: ['builtin'] } })
      return networks.find(({ Name }) => Name === 'bridge')?.Created ?? ''
    } finally {
      engine.close()
    }
  }
}
