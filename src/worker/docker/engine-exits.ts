// Tells whether a container was ended by its engine or its machine. An engine without live-restore sends its containers the stop signal
// when it shuts down, and records nothing that shows it. But it refuses new connections before it does so. So a program has ended by
// itself if the same run of the engine still accepts a connection afterwards.

import { type Clock, parseTime } from '../../lib/time/clock.ts'
import type { ObservedContainer } from '../executor.ts'
import { EngineClient } from './engine-client.ts'

export const ENDED_BY_ENGINE = 'the Docker Engine stopped the container when it shut down'

/** SIGKILL, SIGTERM, and the code that an engine gives a container of which it finds no trace, as after a reboot */
const OUTSIDE_CODES: readonly number[] = [137, 143, 255]

interface EngineRun {
  /** The API has no start time, but the engine creates its default bridge anew at each start. Empty if it has no such bridge. */
  readonly startedAt: string
  readonly hasLiveRestore: boolean
  /** wall time at which it still accepted a connection */
  readonly seenMs: number
}

export class EngineExits {
  readonly #address: string
  readonly #clock: Clock
  readonly #endedTasks: () => Promise<readonly string[]>
  /** the run of the engine whose containers were listed last; undefined before the first list */
  #listed: EngineRun | undefined
  /** set while the containers are being listed */
  #listing: EngineRun | undefined

  /** @param endedTasks tasks that are known to have ended by themselves while swarmd was stopped */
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

  /** Of the engine that has last listed its containers; true if that is unknown. */
  get hasLiveRestore(): boolean {
    return this.#listed?.hasLiveRestore ?? true
  }

  /** @throws {CodedError} ENGINE_UNAVAILABLE while the engine shuts down */
  async requireRunning(): Promise<void> {
    await this.#askStart()
  }

  /** Call this when an exit is first seen. @throws {CodedError} ENGINE_UNAVAILABLE while the engine shuts down: ask the next one */
  async wasEnded({ taskId, exitCode }: ObservedContainer, finishedAt: string): Promise<boolean> {
    const [before, listing] = [this.#listed, this.#listing]
    const run = before ?? listing
    if (!run) return false
    // With live-restore, the bridge is new only if no container has survived. A program may still have failed by itself before that.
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
