// Distinguishes a container that somebody has stopped from one that has crashed or was killed. The engine shows the difference only in an
// event, and remembers only its last few hundred events.

import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type Clock, parseTime } from '../../lib/time/clock.ts'
import { type EngineClient, lines } from './engine-client.ts'
import type { InspectedContainer } from './observed.ts'

/** The event `stop` comes after the container's end, within this time. */
const EVENT_DELAY_MS = 1_000
/** The exit code of a container that was running when the power failed. */
const LOST_PROCESS = 255

export class ManualStops {
  readonly #engine: EngineClient
  readonly #clock: Clock
  /** by container id: who has stopped its last run */
  readonly #stoppedBy = new Map<string, 'swarmd' | 'user'>()

  constructor(engine: EngineClient, clock: Clock) {
    this.#engine = engine
    this.#clock = clock
  }

  /** Call this before this process stops a container. */
  stopping(containerId: string): void {
    this.#stoppedBy.set(containerId, 'swarmd')
  }

  /** Call this for each event of a container. */
  saw(containerId: string, action: string): void {
    if (action === 'start' || action === 'destroy') this.#stoppedBy.delete(containerId)
    else if (action === 'stop' && !this.#stoppedBy.has(containerId)) this.#stoppedBy.set(containerId, 'user')
  }

  /** Also asks the engine, because the event may be yet to come, or be from before this process. Throws as EngineClient does. */
  async isStoppedByHand({ Id, State }: InspectedContainer): Promise<boolean> {
    const known = this.#stoppedBy.get(Id)
    if (known) return known === 'user'
    const since = parseTime(State.StartedAt ?? '') / 1_000
    const until = (this.#clock.wallMs() + EVENT_DELAY_MS) / 1_000
    const events = await this.#engine.pastEvents({ container: [Id], event: ['stop'] }, since, until)
    for await (const _stop of lines(events)) return true
    return false
  }
}

/**
 * Events do not outlive the engine, and one that shuts down sends `stop` for every container. Only its own file about the container, from
 * which it decides `unless-stopped`, tells a user's stop from that. Any signal sets the mark there, so it means nothing for a container that
 * ran until the shutdown, or until the power failed. False if the file cannot be read, as with an engine on another machine.
 */
export async function wasStoppedBeforeBoot({ Id, State, HostnamePath }: InspectedContainer): Promise<boolean> {
  if (State.ExitCode === LOST_PROCESS || !HostnamePath) return false
  return readFile(join(dirname(HostnamePath), '..', Id, 'config.v2.json'), 'utf8')
    .then((text) => (JSON.parse(text) as { HasBeenManuallyStopped?: boolean }).HasBeenManuallyStopped === true)
    .catch(() => false)
}
