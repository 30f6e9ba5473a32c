// A machine that has joined as a new node may have a record's volume, but empty. The record does not follow it, because the stamp lies
// beside the data and survives a wiped or unmounted directory. Only the advice says what was found.

import type { Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'

/** The id of the other node that has the volume without any file; undefined if there is none, or if the record's own node is ready. */
export function emptyHolder(view: StoreView, { foundEmpty, stamp, nodeId, presence }: Volume): string | undefined {
  if (foundEmpty?.stamp !== stamp || foundEmpty.nodeId === nodeId || presence !== 'present') return undefined
  return view.get('node', nodeId)?.status.state === 'ready' ? undefined : view.get('node', foundEmpty.nodeId)?.id
}
