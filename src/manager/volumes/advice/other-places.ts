// Names what else is left of volumes, for a text that offers to give them up while no command leads to those places. Pure.

import type { Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { distinctNodeName, volumeReference } from '../records/volume-texts.ts'
import { backupWay, otherData } from './ways-back.ts'

/** Empty if there is nothing. The backup of a volume that is being restored is left out. */
export function otherPlacesText(view: StoreView, volumes: readonly Volume[]): string {
  const texts = volumes.flatMap((volume) => {
    const places = [
      ...volume.copies
        .filter(({ nodeId }) => view.get('node', nodeId))
        .map(({ nodeId }) => `a copy on node ${distinctNodeName(view, nodeId)}`),
      ...(!volume.restore && backupWay(view, volume) ? ['a backup'] : []),
      ...otherData(view, volume).map((other) => `data in ${volumeReference(view, other)}`),
    ]
    return places.length > 0 ? [`${volume.spec.Name} has ${places.join(' and ')}`] : []
  })
  return texts.sort().join(', and ')
}
