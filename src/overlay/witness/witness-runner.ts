// Runs the witness (witness.ts) with the real machine and network. A new witness replaces the previous one.

import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { type ClientRequest, get } from 'node:http'
import type { WatchedContainer } from '../../api/messages/witness.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { WitnessCall } from '../control/client.ts'
import { WITNESS_ANSWER_MS } from '../control/control-protocol.ts'
import { writeEndedTasks } from '../control/ended-tasks.ts'
import { type Observation, type WatchedMachine, Witness } from './witness.ts'

export interface WitnessRunnerOptions {
  readonly stateDirectory: string
  readonly clock: Clock
  readonly log: Log
}

export class WitnessRunner {
  readonly #options: WitnessRunnerOptions
  #witness: Witness | undefined

  constructor(options: WitnessRunnerOptions) {
    this.#options = options
  }

  /** @returns whether the witness has reached a leader */
  async begin({ order, credentials, engine, hasLiveRestore }: WitnessCall): Promise<boolean> {
    const { clock, log } = this.#options
    const machine = new LocalMachine({ ...this.#options, engine, hasLiveRestore, containers: order.containers })
    // The WebSocket code is loaded only now, because it is rarely needed and would delay every start of swarmd-net.
    const { WsDialer } = await import('../../lib/net/ws-connection.ts')
    const dialer = new WsDialer({ credentials: () => credentials, clock })
    const witness = new Witness({ order, machine, dialer, clock, log })
    this.dismiss()
    this.#witness = witness
    void witness
      .run()
      .catch((error: unknown) => log.error({ reason: errorMessage(error) }, 'the witness has failed'))
      .finally(() => {
        witness.dismiss()
        machine.close()
        if (this.#witness === witness) this.#witness = undefined
      })
    return witness.isHeard(WITNESS_ANSWER_MS)
  }

  dismiss(): void {
    this.#witness?.dismiss()
  }

  async close(): Promise<void> {
    await this.#witness?.close()
  }
}

interface LocalMachineOptions extends Pick<WitnessCall, 'engine' | 'hasLiveRestore'> {
  readonly containers: readonly WatchedContainer[]
  readonly stateDirectory: string
  readonly clock: Clock
  readonly log: Log
}

const ANSWER_MS = 1_000
const NOBODY_LISTENS: ReadonlySet<string> = new Set(['ENOENT', 'ECONNREFUSED'])
const QUIET_EVENTS = `/events?filters=${encodeURIComponent('{"type":["daemon"]}')}`

/** Observes the real machine for the witness: the engine's socket, the containers' processes, and systemd. */
class LocalMachine implements WatchedMachine {
  readonly hasLiveRestore: boolean
  readonly #options: LocalMachineOptions
  /** The containers to watch. Empty if their processes are on another machine or in another pid namespace, where no exit can be seen. */
  readonly #visible: readonly WatchedContainer[]
  /**
   * A request for the engine's event stream, which closes when the engine stops. If systemd keeps the engine's socket open, this is the
   * only sign that the engine has stopped.
   */
  #events: ClientRequest | undefined
  #hasEnded = false

  constructor(options: LocalMachineOptions) {
    this.#options = options
    this.hasLiveRestore = options.hasLiveRestore
    const running = options.containers.filter(runs)
    this.#visible = running.length > 0 ? options.containers : []
  }

  async look(): Promise<Observation> {
    const ended = this.#visible.filter((container) => !runs(container)).map(({ taskId }) => taskId)
    const engine = this.#hasEnded ? 'gone' : await this.#ping()
    if (this.#hasEnded) {
      this.#hasEnded = false
      return { engine: 'gone', ended }
    }
    if (engine === 'answers') this.#events ??= this.#follow()
    return { engine, ended }
  }

  async isShuttingDown(): Promise<boolean> {
    if (!existsSync('/run/systemd/system')) return false
    return new Promise((resolve) => {
      execFile('systemctl', ['is-system-running'], { timeout: ANSWER_MS }, (_, state) =>
        resolve(state.trim() === 'stopping'),
      )
    })
  }

  async record(taskIds: readonly string[]): Promise<void> {
    try {
      await writeEndedTasks(this.#options.stateDirectory, taskIds)
    } catch (error) {
      this.#options.log.warn({ reason: errorMessage(error) }, 'could not record which tasks have ended')
    }
  }

  close(): void {
    this.#events?.destroy()
  }

  /** Checks whether the engine answers. It uses a new connection, because an engine that shuts down still answers on old ones. */
  #ping(): Promise<Observation['engine']> {
    return new Promise((resolve) => {
      const request = get({ ...this.#options.engine, path: '/_ping', agent: false }, (response) => {
        response.resume()
        resolve('answers')
      })
      const timer = this.#options.clock.setTimer(ANSWER_MS, () => request.destroy())
      request.on('error', (error) => resolve(NOBODY_LISTENS.has(errorCode(error) ?? '') ? 'gone' : 'silent'))
      request.on('close', () => timer.cancel())
    })
  }

  #follow(): ClientRequest {
    let isOpen = false
    const request = get({ ...this.#options.engine, path: QUIET_EVENTS, agent: false }, (response) => {
      isOpen = response.statusCode === 200
      response.on('error', () => {}).resume()
    })
    request.on('error', () => {})
    request.on('close', () => {
      this.#events = undefined
      // A closed stream proves that the engine stopped only on a local socket: a proxy in front of a remote engine may close an idle
      // stream.
      this.#hasEnded = isOpen && 'socketPath' in this.#options.engine
    })
    return request
  }
}

/** Whether the container's process still runs. Its cgroup is checked, since another program may have got the same process id. */
function runs({ pid, containerId }: WatchedContainer): boolean {
  try {
    return readFileSync(`/proc/${pid}/cgroup`, 'utf8').includes(containerId)
  } catch {
    return false
  }
}
