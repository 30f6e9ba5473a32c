// Finds out whether a container exited because its engine or machine shut down. An engine without live-restore stops its containers when it
// shuts down, and does not record this. But it refuses new connections first. So a container has exited on its own if the same engine
// process still accepts a connection afterwards.

import { type Clock, parseTime } from '../../lib/time/clock.ts'
import type { ObservedContainer } from '../executor.ts'
import { EngineClient } from './engine-client.ts'

export const ENDED_BY_ENGINE = 'the Docker Engine stopped the container when it shut down'

/** Exit codes for SIGKILL, for SIGTERM, and for a container whose process the engine cannot find, as after a reboot. */
const OUTSIDE_CODES: readonly number[] = [137, 143, 255]

interface EngineRun {
  /** Creation time of the default bridge, which the engine recreates at each start; empty without one. The API has no start time. */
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
  /** set while the containers are being listed */
  #listing: EngineRun | undefined

  /** @param endedTasks ids of tasks that are known to have exited on their own while swarmd was stopped */
  constructor(address: string, clock: Clock, endedTasks: () => Promise<readonly string[]>) {
    this.#address = address
    this.#clock = clock
    this.#endedTasks = endedTasks
  }

  /** Call this before the containers are listed, and the returned function afterwards. Throws as EngineClient does. */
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

  /** Call this when an exit is first seen. @throws {CodedError} ENGINE_UNAVAILABLE during a shutdown: retry after the restart */
  async wasEnded({ taskId, exitCode }: ObservedContainer, finishedAt: string): Promise<boolean> {
    const [before, listing] = [this.#listed, this.#listing]
    const run = before ?? listing
    if (!run) return false
    // With live-restore, the bridge is recreated only if no container survived. Other exit codes mean that the program ended itself.
    if (run.hasLiveRestore && !(listing?.startedAt && OUTSIDE_CODES.includes(exitCode))) return false
    const finishedMs = parseTime(finishedAt)
    const startedAt = listing && finishedMs < listing.seenMs ? listing.startedAt : await this.#askStart()
    // Without a bridge, a lost connection is the only sign of a restart.
    if (before) return startedAt !== before.startedAt || (startedAt === '' && listing !== undefined)
    return parseTime(startedAt) > finishedMs && !(await this.#endedTasks()).includes(taskId)
  }

  /** Uses a new connection, because an engine that shuts down still answers on old ones. */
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
