// Reports a task that keeps running while the kernel repeatedly kills its other processes, such as a web server's workers.

import type { Task } from '../../api/objects.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import type { StoreView } from '../store/types.ts'
import { isRunning } from '../tasks/slots.ts'
import { slotName } from './why-history.ts'

/** One line for each affected task. */
export function limitKills(view: StoreView, tasks: readonly Task[]): readonly string[] {
  const isKilled = ({ nodeId, status }: Task): boolean =>
    view.get('node', nodeId)?.description.KilledAtLimit?.includes(status.container?.ContainerID ?? '') === true
  const affected = tasks.filter((task) => isKilled(task) && isRunning(task))
  return affected.map((task) => {
    const limitBytes = task.spec.Resources?.Limits?.MemoryBytes
    return `the kernel keeps killing processes of ${slotName(view, task)} at its memory limit${limitBytes ? ` of ${bytesSize(limitBytes)}` : ''}`
  })
}
