// What SmallCluster and Dispatched have in common: a leader's real store on virtual time, without Raft.

import { silentLog } from '../../../src/lib/log.ts'
import type { Random, SeededRandom } from '../../../src/lib/random.ts'
import { Store } from '../../../src/manager/store/store.ts'
import type { Transaction } from '../../../src/manager/store/types.ts'
import { StallingClock } from '../../sim/world/stalling-clock.ts'
import { VirtualClock } from '../../sim/world/virtual-clock.ts'
import { SmallLog } from './small-log.ts'

export class SmallLeader {
  readonly clock = new VirtualClock()
  /** the leader's clock */
  readonly machine = new StallingClock(this.clock)
  readonly store = new Store()
  readonly log: SmallLog

  constructor(random: SeededRandom) {
    this.log = new SmallLog(this.store, this.clock, random)
  }

  /** The options that loops and request handlers share. */
  context(random: Random) {
    const { store, clock } = this
    return { view: store, subscribe: store.subscribe.bind(store), proposer: this.log, clock, random, log: silentLog }
  }

  /** Proposes like the API. */
  write(transaction: Transaction): Promise<number> {
    return this.clock.wait(this.log.propose(transaction), 1_000, 'a write')
  }
}
