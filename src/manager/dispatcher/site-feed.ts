// The dispatcher's only interface to routes. The dispatcher tells a `SiteFeed` about new sessions and store events, and the feed sends the
// sites to the nodes that run the HTTP proxy.

import type { Clock } from '../../lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import type { RoutePortsOf } from './data-plane-records.ts'
import type { Session } from './session.ts'

export interface SiteFeed {
  begins(session: Session): void
  observe(events: readonly StoreEvent[]): void
  readonly routePortsOf: RoutePortsOf
  /** Call this when this manager stops being the leader. */
  clear(): void
}

export interface SiteFeedOptions {
  readonly view: StoreView
  readonly sessions: ReadonlyMap<string, Session>
  readonly clock: Clock
}
