// Says how to open a drained or paused node, if the tasks that need a volume on it can start nowhere else. Pure.

import type { Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { hasTarget } from '../moves/targets.ts'
import { nodeReference } from '../records/volume-texts.ts'
import { groupOf, usersOf } from '../records/volume-users.ts'

/** Empty if the node is active, or if a drain moves the volume while the node is up. A pause moves nothing. */
export function activationCommand(view: StoreView, volume: Volume): string {
  const availability = view.get('node', volume.nodeId)?.spec.Availability ?? 'active'
  if (availability === 'active' || usersOf(view, volume).length === 0) return ''
  const group = groupOf(view, volume)
  const moves = availability === 'drain' && group.every(({ storage }) => storage === 'plain') && hasTarget(view, group)
  return moves ? '' : `swarmctl node update --availability active ${nodeReference(view, volume.nodeId)}`
}
