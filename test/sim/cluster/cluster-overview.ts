// Follows the overview of one manager's store, also across snapshots, and compares the reader's copy with a fresh one.

import { Overview } from '../../../src/manager/control/overview.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { OverviewReader } from '../../support/overview-reader.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** A line gathers several entries, as in the daemon. */
const ENTRIES_PER_LINE = 11

export function overviewWatch(view: StoreView): (events: readonly StoreEvent[]) => void {
  const overview = new Overview(view)
  const reader = new OverviewReader()
  return (events) => {
    for (const event of events) overview.observe(event)
    if (view.index % ENTRIES_PER_LINE !== 0) return
    const { snapshot } = reader.read(overview.nextLine(undefined))
    const fresh = new OverviewReader().read(new Overview(view).nextLine(undefined)).snapshot
    if (snapshot.join() === fresh.join()) return
    const only = (these: readonly string[], others: readonly string[]) => these.filter((one) => !others.includes(one))
    throw new ClusterViolation('an overview is current', `has ${only(snapshot, fresh)}, lacks ${only(fresh, snapshot)}`)
  }
}
