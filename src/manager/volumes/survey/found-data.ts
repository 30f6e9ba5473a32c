// Creates records for data that a node has and the store does not know yet.

import type { Volume } from '../../../api/objects.ts'
import type { VolumeRecord } from '../../../api/volumes/record.ts'
import type { Random } from '../../../lib/random.ts'
import type { Change, StoreView, Transaction } from '../../store/types.ts'
import { newVolume } from '../claims/binding.ts'
import { historyOf, isUnheard } from '../records/history.ts'
import { tasksMounting } from '../records/volume-users.ts'

export const NOT_REPLACED = { isReplaced: undefined, replacement: undefined } as const

export function created(
  view: StoreView,
  id: string,
  data: Pick<VolumeRecord, 'spec' | 'nodeId' | 'storage'> & Partial<VolumeRecord>,
): Change {
  const { nodeId, spec, lineage } = data
  // Find out whether the data is from before the last restore. A machine that has rejoined is a new node, so there only the data's lineage
  // shows it.
  const isFromBefore = isUnheard(view, nodeId) || (lineage?.writers.length && lineage.history !== historyOf(view))
  const isUnexplained = historyOf(view) !== '' && isFromBefore && tasksMounting(view, nodeId, [spec.Name]).length === 0
  const object = newVolume(id, { ...data, presence: 'present', ...(isUnexplained ? { isUnexplained: true } : {}) })
  return { kind: 'create', object }
}

/**
 * Call this when the record of a missing volume is removed or moves to another node. If the old node has other data under the volume's
 * name, this creates a record for that data. Otherwise a slot could start elsewhere before the node's next report reveals the data.
 */
export function uncovered(view: StoreView, volume: Volume, random: Random): Transaction {
  const { spec, nodeId, isReplaced, replacement: lineage } = volume
  if (!isReplaced || !lineage || !view.get('node', nodeId)) return []
  return [created(view, random.id(), { spec, nodeId, storage: 'plain', stamp: lineage.stamp, lineage })]
}
