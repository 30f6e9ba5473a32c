// What the answer of `GET /swarmd/stats` adds about a single node: who has reserved its room, and its disks.

import { occupiesNode } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import type { MachineJson, UsageBounds } from '../../api/observe/usage.ts'
import type { UsageReport } from '../../api/observe/usage-report.ts'
import { compareText } from '../../lib/compare-text.ts'
import { groupBy } from '../../lib/group-by.ts'
import { wholeView } from '../people/scoped-view.ts'
import { keepsRoom } from '../placement/kept-room.ts'
import { slotKey, slotRoom } from '../placement/slot-room.ts'
import type { StoreView } from '../store/types.ts'

/** @param view the caller's. The sum has everybody's tasks, as in `why`. */
export function machineJson(view: StoreView, { id }: Node, report: UsageReport | string | undefined): MachineJson {
  const whole = wholeView(view)
  const holding = whole.tasksOfNode(id).filter((task) => occupiesNode(task) || keepsRoom(whole, task))
  const services = [...groupBy(holding, ({ serviceId }) => serviceId)].flatMap(([serviceId, tasks]) => {
    const [Name, reserved] = [view.get('service', serviceId)?.spec.Name, reservedBy(tasks)]
    return Name !== undefined && reserved.Cores + reserved.MemoryBytes > 0 ? [{ Name, ...reserved }] : []
  })
  return {
    Reserved: reservedBy(holding),
    ReservedBy: services.sort((a, b) => b.MemoryBytes - a.MemoryBytes || compareText(a.Name, b.Name)),
    Disks: typeof report === 'object' ? (report.disks ?? []) : [],
  }
}

function reservedBy(tasks: readonly Task[]): UsageBounds {
  const rooms = [...groupBy(tasks, slotKey).values()].map(slotRoom)
  return {
    Cores: rooms.reduce((sum, { nanoCpus }) => sum + nanoCpus, 0) / 1e9,
    MemoryBytes: rooms.reduce((sum, { memoryBytes }) => sum + memoryBytes, 0),
  }
}
