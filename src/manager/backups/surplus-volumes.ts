// After `backup recover` on fewer machines: the volumes for which no node is left, because a node has only one volume of a name.

import { groupBy } from '../../lib/collections/group-by.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { StoreView } from '../store/types.ts'
import { volumeReference } from '../volumes/records/volume-texts.ts'
import { isLost } from '../volumes/records/volume-users.ts'
import { isDispensable } from '../volumes/restores/found-files.ts'
import { byUrgency, isUnplaced } from '../volumes/restores/restore-places.ts'

const MAX_NAMED = 10

/** One text for each name. */
export function surplusVolumes(view: StoreView): readonly string[] {
  const waiting = view
    .list('volume')
    .filter(isUnplaced)
    .filter((volume) => !isDispensable(view, volume))
    .sort(byUrgency(view))
  return [...groupBy(waiting, ({ spec }) => spec.Name)].flatMap(([name, volumes]) => {
    const placed = view.volumesNamed(name).filter((volume) => volume.restore?.toNodeId || !isLost(view, volume))
    const surplus = volumes.slice(Math.max(view.list('node').length - placed.length, 0))
    if (surplus.length === 0) return []
    const references = surplus.slice(0, MAX_NAMED).map((volume) => volumeReference(view, volume))
    const more = surplus.length > MAX_NAMED ? ', and `swarmctl status` names the others' : ''
    return `No node is left for ${surplus.length} of the ${placed.length + volumes.length} volumes named ${name}. Let more machines join; otherwise \`swarmctl volume rm --force ${shellText(references)}\` ends the wait without that data${more}.`
  })
}
