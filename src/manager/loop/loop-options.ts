// The dependencies of every loop of the leader.

import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { Proposer, StoreEvent, StoreView } from '../store/types.ts'

export type Subscribe = (listener: (events: readonly StoreEvent[]) => void) => () => void

export interface LoopOptions {
  readonly view: StoreView
  /** the store's change feed; it calls the listeners synchronously after each change */
  readonly subscribe: Subscribe
  readonly proposer: Proposer
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}
