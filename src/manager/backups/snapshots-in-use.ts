// Tells retention which snapshots it must keep for restores.

import type { StoreView } from '../store/types.ts'

/** The ids of the snapshots that unfinished restores need. */
export function snapshotsInUse(view: StoreView): readonly string[] {
  return view.list('volume').flatMap(({ restore }) => restore?.snapshotId ?? [])
}
