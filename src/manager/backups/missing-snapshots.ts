// What follows if a volume's record names a snapshot that no listing has, because it is damaged or gone. Pure.

import type { StoredVolume } from '../../api/backups/records.ts'
import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import { unreadableText } from '../../api/backups/unreadable-text.ts'
import type { Volume } from '../../api/objects.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { newestBackup } from '../volumes/records/earlier-backup.ts'
import { toSecond } from '../volumes/records/volume-texts.ts'
import { lineageOf } from '../volumes/records/volume-users.ts'
import { labelOf } from './choose-snapshots.ts'
import type { Match, VolumeSnapshot } from './match-snapshots.ts'
import { backupOf, repositoryOf } from './repository.ts'

/** What the cluster knows of a volume's last snapshot; `lost` if a run or a recovery has missed it already. */
export type LastSnapshot = StoredVolume | 'lost'

export interface Gaps {
  /** by the id of the volume; read before the listing, which lacks what a run has stored since */
  readonly last: ReadonlyMap<string, LastSnapshot>
  readonly listed: readonly Snapshot[]
  readonly unreadable: readonly string[]
  /** A snapshot after this time is not wanted. */
  readonly untilMs: number
}

export function lastSnapshots(view: StoreView): ReadonlyMap<string, LastSnapshot> {
  const last = new Map<string, LastSnapshot>()
  for (const volume of view.list('volume')) {
    const { repositoryId, stored } = newestBackup(volume) ?? {}
    if (backupOf(view, volume)?.isLost) last.set(volume.id, 'lost')
    else if (stored && repositoryId === repositoryOf(view)?.access.id) last.set(volume.id, stored)
  }
  return last
}

/** Warns that a restore takes older data than the user has asked for, or may do so. */
export function gapNotes(view: StoreView, matches: readonly Match[], gaps: Gaps): readonly string[] {
  const { listed, unreadable, untilMs } = gaps
  const lastOf = ({ volume }: Match): LastSnapshot | undefined => volume && gaps.last.get(volume.id)
  const notes = matches.flatMap((match) => {
    const last = lastOf(match)
    const what = `WARNING: the last snapshot of ${labelOf(view, match)}`
    if (last === 'lost')
      return untilMs === Infinity ? `${what} is damaged or gone, so the newest one left is taken.` : []
    if (!last || listed.some(({ id }) => id === last.snapshotId)) return []
    const timeMs = parseTime(last.takenAt)
    if (timeMs <= match.snapshot.timeMs || timeMs > untilMs) return []
    const state = unreadable.includes(last.snapshotId) ? 'is damaged' : 'is gone from the repository'
    return `${what} (${last.snapshotId.slice(0, 8)} of ${toSecond(last.takenAt)}) ${state}, so an earlier one is taken.`
  })
  const isLast = (match: Match): boolean => {
    const last = lastOf(match)
    return last !== 'lost' && last?.snapshotId === match.snapshot.id
  }
  if (notes.length > 0 || unreadable.length === 0 || matches.every(isLast)) return notes
  return [`WARNING: the repository has ${unreadableText(unreadable)}, so a later backup may be missing.`]
}

/** The newest snapshot that has data of the volume, and no mark. */
export function newestSnapshotOf(volume: Volume, listed: readonly Snapshot[]): VolumeSnapshot | undefined {
  const line = lineageOf(volume)?.line ?? volume.id
  return listed
    .filter((one) => one.kind === 'volume')
    .filter((one) => one.line === line && !one.mark && one.sizeBytes > 0)
    .sort((a, b) => b.number - a.number || b.timeMs - a.timeMs)[0]
}

/** The fields of a volume whose last snapshot is not in `listed`. Advice then names the newest one that is. */
export function withoutLastSnapshot(
  volume: Volume,
  listed: readonly Snapshot[],
): Pick<Volume, 'backup' | 'earlierBackup'> {
  const backup = { ...volume.backup!, stored: undefined, isLost: true } as const
  const other = newestSnapshotOf(volume, listed)
  if (!other) return { backup }
  const { runId, id: snapshotId, timeMs, sizeBytes } = other
  const stored = { runId, snapshotId, takenAt: formatTime(timeMs), sizeBytes, index: 0, addedBytes: 0, pauseMs: 0 }
  return { backup, earlierBackup: { repositoryId: backup.repositoryId, stored } }
}
