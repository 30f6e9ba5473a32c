// The dependencies of every loop of the leader.

import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { Proposer, StoreView } from '../store/types.ts'
import type { Subscribe } from './keyed-loop.ts'

export interface LoopOptions {
  readonly view: StoreView
  /** the store's change feed; it calls the listeners synchronously after each change */
  readonly subscribe: Subscribe
  readonly proposer: Proposer
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}
