// Logs an error when the Docker Engine enters a Swarm of its own while swarmd runs, for example after `docker swarm init` on the engine's
// socket. That Swarm and swarmd's cluster would compete for ports and networks, so swarmd refuses to start beside such an engine.

import { errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { type Clock, sleep } from '../lib/time/clock.ts'
import type { EventFilters } from '../worker/docker/engine-client.ts'
import { enginesSwarmProblem, refuseEnginesSwarm } from './api/cluster/swarm/swarm-routes.ts'
import type { Engine } from './engine/engine.ts'
import { asObject } from './engine/engine-json.ts'

/** An engine that joins an existing Swarm sends no event, so its state is read regularly. */
const LOOK_MS = 10_000
/** Events that `docker swarm init` causes, because it creates a node and a network. They make swarmd check the engine at once. */
const EVENTS: EventFilters = { type: ['node', 'network'], event: ['create'] }

export interface EngineSwarmWatchOptions {
  readonly engine: Engine
  /** whether this machine belongs to a cluster of swarmd */
  readonly isMember: () => boolean
  readonly clock: Clock
  readonly log: Log
}

export class EngineSwarmWatch {
  readonly #options: EngineSwarmWatchOptions
  #known = ''
  #observedMs = Number.NEGATIVE_INFINITY

  constructor(options: EngineSwarmWatchOptions) {
    this.#options = options
  }

  /** Checks an answer to `GET /info` that other code has fetched. That saves a request, for which the engine starts several programs. */
  observe(info: unknown): void {
    this.#observedMs = this.#options.clock.nowMs()
    this.#report(enginesSwarmProblem(this.#options.engine, asObject(info)) ?? '')
  }

  async run(signal: AbortSignal): Promise<void> {
    const { engine, isMember, clock } = this.#options
    let event = new AbortController()
    let isListening = false
    while (!signal.aborted) {
      const isDue = event.signal.aborted || clock.nowMs() - this.#observedMs > 2 * LOOK_MS
      event = new AbortController()
      if (!isListening) {
        isListening = true
        void listen(engine, () => event.abort(), signal).then(() => {
          isListening = false
        })
      }
      if (!isMember()) this.#report('')
      else if (isDue) this.#report(await problemOf(engine, signal))
      await sleep(clock, LOOK_MS, signal, event.signal)
    }
  }

  #report(problem: string | undefined): void {
    if (problem === undefined || problem === this.#known) return
    const { log } = this.#options
    if (problem === '') log.info({}, 'the Docker Engine has left its own swarm')
    else
      log.error({ reason: problem }, 'the Docker Engine has a swarm of its own: swarmd will not start again beside it')
    this.#known = problem
  }
}

/** Calls `onEvent` for each of the engine's EVENTS. Resolves when the event stream ends. */
async function listen(engine: Engine, onEvent: () => void, signal: AbortSignal): Promise<void> {
  try {
    for await (const _ of await engine.docker(signal, 'newest').getEvents({ filters: EVENTS })) onEvent()
  } catch {
    // The engine is not running or has refused. The caller's loop tries again.
  }
}

/** @returns a text for the log if the engine is in swarm mode; '' if it is not; undefined if it does not answer */
async function problemOf(engine: Engine, signal: AbortSignal): Promise<string | undefined> {
  try {
    await refuseEnginesSwarm(engine, signal)
    return ''
  } catch (error) {
    return errorCode(error) === 'ENGINE_IN_SWARM_MODE' ? errorMessage(error) : undefined
  }
}
