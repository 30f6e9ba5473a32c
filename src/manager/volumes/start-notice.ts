// The notice for a task that does not start on its slot's newest data. `service ps` shows only its first 30 characters.

import type { DataMount } from '../../api/data-mounts.ts'
import type { Task } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isOfGlobalService } from '../tasks/service-settings.ts'
import { unheardNodes } from './history.ts'
import { hasWriter, type SlotData } from './slot-data.ts'
import { nodeName, recoveryText, volumeReference } from './volume-texts.ts'

export function startNotice(
  view: StoreView,
  task: Task,
  { name, writes }: DataMount,
  data: SlotData,
  nodeId: string,
): string | undefined {
  const here = view.volumeAt(nodeId, name)
  if (data.kind === 'own' && data.volume !== here)
    return `runs without its own data: that stays in ${volumeReference(view, data.volume)}${here?.slots.length ? `, and it writes to the volume of replica ${here.slots[0]!.slot}` : ''}`
  if (here?.recovery && (task.meta.createdAt <= here.recovery.at || here.usedAt <= here.recovery.at))
    return recoveryText(name, here.recovery)
  const former =
    isOfGlobalService(view, task) && view.volumesOfService(task.serviceName).find((one) => one.spec.Name === name)
  if (former && former !== here) return `runs without its earlier data: that stays in ${volumeReference(view, former)}`
  if ('passedOver' in data && data.passedOver && data.passedOver !== here)
    return `runs without the data of ${volumeReference(view, data.passedOver)}, on a volume of its own node`
  if (data.kind !== 'none') return undefined
  const kept = view.volumesKeptFrom(name).findLast((volume) => writes && hasWriter(view, volume, task))
  if (kept) return `runs without its earlier data: that is kept as ${volumeReference(view, kept)}`
  const [silent] = unheardNodes(view)
  return silent && `may lack its data: node ${nodeName(view, silent.id)} has not reported its volumes since the restore`
}
