// Follows the engine's events for containers that may have left a network, so that their attachments and networks can be freed at once.

import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { concernsPlainContainer } from './attachments-in-use.ts'
import { type EngineClient, type EventFilters, lines } from './engine-client.ts'

const RETRY_MS = 1_000

/**
 * Calls `listener` when a container was removed or renamed or has left a network, when a plain container has started or exited, and when
 * such an event may have been missed. Runs until `signal` aborts.
 */
export async function watchDepartures(
  engine: EngineClient,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
  listener: () => void,
  signal: AbortSignal,
): Promise<void> {
  const filters: EventFilters = {
    type: ['container', 'network'],
    event: ['destroy', 'disconnect', 'rename', 'start', 'die'],
  }
  while (!signal.aborted) {
    try {
      const events = await engine.events(filters, signal)
      listener()
      for await (const line of lines(events)) {
        // Do not await the check, so that one container that hangs does not delay the events of others.
        concernsPlainContainer(engine, line).then(
          (concerns) => concerns && !signal.aborted && listener(),
          (error: Error) => events.destroy(error),
        )
      }
    } catch (error) {
      if (!signal.aborted) log.debug({ reason: errorMessage(error) }, 'could not follow the removal of containers')
    }
    await sleep(clock, RETRY_MS, signal)
  }
}
