// Logs an error when the Docker Engine enters a Swarm of its own while swarmd runs, for example after `docker swarm init` on the engine's
// socket. That Swarm and swarmd's cluster would compete for ports and networks, so swarmd refuses to start beside such an engine.

import { type Clock, sleep } from '../lib/clock.ts'
import { errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Engine } from './api/engine.ts'
import { refuseEnginesSwarm } from './api/swarm-routes.ts'

/** An engine that joins an existing Swarm sends no event, so its state is read regularly. */
const LOOK_MS = 10_000
/** Events that `docker swarm init` causes, because it creates a node and a network. They make swarmd check the engine at once. */
const EVENTS = `/events?filters=${encodeURIComponent(JSON.stringify({ type: ['node', 'network'], event: ['create'] }))}`

export interface EngineSwarmWatchOptions {
  readonly engine: Engine
  /** whether this machine belongs to a cluster of swarmd */
  readonly isMember: () => boolean
  readonly clock: Clock
  readonly log: Log
}

/** Runs until `signal` aborts. */
export async function watchEngineSwarm(options: EngineSwarmWatchOptions, signal: AbortSignal): Promise<void> {
  const { engine, isMember, clock, log } = options
  let known = ''
  while (!signal.aborted) {
    const event = new AbortController()
    const listening = engine.request({ path: EVENTS, headers: { host: 'docker' }, signal: event.signal })
    listening.on('error', () => {}) // aborted below, or the engine does not run: the next round tries again
    listening.on('response', (answer) => {
      answer.on('error', () => {})
      answer.once('data', () => event.abort())
    })
    listening.end()
    const problem = isMember() ? await problemOf(engine, signal) : ''
    if (problem !== undefined && problem !== known) {
      if (problem === '') log.info({}, 'the Docker Engine has left its own swarm')
      else
        log.error(
          { reason: problem },
          'the Docker Engine has a swarm of its own: swarmd will not start again beside it',
        )
      known = problem
    }
    await sleep(clock, LOOK_MS, signal, event.signal)
    event.abort()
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
