// What a node has to know to find a volume, and to say in a snapshot whose data it is.

import type { VolumeToStore } from '../../../api/messages/backup-commands.ts'
import type { Volume } from '../../../api/objects.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { StoreView } from '../../store/types.ts'
import { bySeniority } from '../claims/seniority.ts'
import { nodeName } from '../records/volume-texts.ts'
import { lineageOf } from '../records/volume-users.ts'
import { reachedField } from './read-settings.ts'

export function volumeToStore(view: StoreView, volume: Volume, repositoryId: string): Omit<VolumeToStore, 'hook'> {
  const { id, spec, stamp, nodeId, slots, guest, backup } = volume
  const lineage = lineageOf(volume)
  const claim = slots.toSorted(bySeniority)[0]
  return {
    source: { id, name: spec.Name, stamp, ...reachedField(volume) },
    identity: {
      name: spec.Name,
      line: lineage?.line ?? id,
      stack: (claim ?? guest)?.stack ?? spec.Labels[STACK_LABEL] ?? '',
      service: (claim ?? guest)?.service ?? '',
      slot: claim?.slot ?? 0,
      node: nodeName(view, nodeId),
      labels: spec.Labels,
    },
    parentId: backup?.repositoryId === repositoryId ? backup.stored?.snapshotId : undefined,
  }
}
