// What a task shows if it starts on other data than the newest of its slot. The first words count most, because `service ps` shows only 30
// characters.

import type { Task, Volume } from '../../api/objects.ts'
import type { DataMount } from '../../api/volumes/mounts.ts'
import type { StoreView } from '../store/types.ts'
import { unheardNodes } from './history.ts'
import type { SlotData } from './slot-data.ts'
import { nodeName, recoveryText, volumeReference } from './volume-texts.ts'
import { claimOf, lineageOf } from './volume-users.ts'

export function startNotice(
  view: StoreView,
  task: Task,
  { name, writes }: DataMount,
  data: SlotData,
  nodeId: string,
): string | undefined {
  const here = view.volumeAt(nodeId, name)
  if (data.kind === 'own' && data.volume !== here)
    return `runs without its own data: that stays in ${volumeReference(view, data.volume)}`
  if (here?.recovery && (task.meta.createdAt <= here.recovery.at || here.lineage?.grants === 0))
    return recoveryText(name, here.recovery)
  if (data.kind === 'none' && data.passedOver && data.passedOver !== here)
    return `runs without the data of ${volumeReference(view, data.passedOver)}, on a volume of its own node`
  if (!writes || data.kind === 'any') return undefined
  const isOwn = (volume: Volume): boolean =>
    lineageOf(volume)?.writers.some(({ service, slot }) => service === task.serviceName && slot === task.slot) === true
  const kept = data.kind === 'none' ? view.volumesKeptFrom(name).findLast(isOwn) : undefined
  if (kept) return `runs without its earlier data: that is kept as ${volumeReference(view, kept)}`
  const since = claimOf(view, task, name)?.since
  const isNewClaim = data.kind !== 'own' || (since !== undefined && since >= (view.cluster()?.history?.since ?? ''))
  const [silent] = isNewClaim ? unheardNodes(view) : []
  return (
    silent &&
    `may lack its earlier data: node ${nodeName(view, silent.id)} has not reported its volumes since the restore`
  )
}
