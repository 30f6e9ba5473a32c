// Reports the slots whose last task had to be killed after its grace period. The next task that stops in time ends the report.

import type { Task } from '../../api/objects.ts'
import { forcedStopLines } from '../../api/observe/forced-stop.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import type { StoreView } from '../store/types.ts'
import { newest, slotKey } from '../tasks/slots.ts'
import { slotName } from './why-history.ts'

export function forcedStops(view: StoreView, tasks: readonly Task[]): readonly string[] {
  const stopped = tasks.filter(({ status }) => status.killedAfterMs || status.state === 'shutdown')
  const stops = [...groupBy(stopped, slotKey).values()].flatMap((ofSlot) => {
    const last = newest(ofSlot)!
    const graceMs = last.status.killedAfterMs
    return graceMs ? [{ name: slotName(view, last), graceMs }] : []
  })
  return forcedStopLines(stops.sort((a, b) => compareNatural(a.name, b.name)))
}
