// Keeps marked snapshots (api/backups/snapshot-tags.ts) out of every restore that does not name them. Pure.

import type { Snapshot, VolumeSubject } from '../../api/backups/snapshot-tags.ts'

type VolumeSnapshot = Snapshot<VolumeSubject>

/** The snapshots from which a restore chooses. A marked one shares its moment with no other, so it comes alone. */
export function restorable(snapshots: readonly VolumeSnapshot[], idPrefix: string): readonly VolumeSnapshot[] {
  const named = snapshots.filter(({ id }) => idPrefix !== '' && id.startsWith(idPrefix))
  const withdrawn = new Set(snapshots.map(({ withdraws }) => withdraws))
  const isSound = ({ id, mark }: VolumeSnapshot): boolean => !mark && !withdrawn.has(id)
  return named.every(isSound) ? snapshots.filter(isSound) : named
}

export function markNotes({ id, mark }: VolumeSnapshot): readonly string[] {
  if (mark !== 'inconsistent') return []
  return [`WARNING: the snapshot ${id.slice(0, 8)} is inconsistent: its files are not from one moment.`]
}
