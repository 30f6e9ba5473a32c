// Keeps marked snapshots (api/backups/snapshot-tags.ts) out of every restore that does not name them. Pure.

import type { Snapshot, VolumeSubject } from '../../api/backups/snapshot-tags.ts'

type VolumeSnapshot = Snapshot<VolumeSubject>

/** The snapshots from which a restore chooses. A marked snapshot is consistent with no other, so it is restored alone. */
export function restorable(snapshots: readonly VolumeSnapshot[], idPrefix: string): readonly VolumeSnapshot[] {
  const named = snapshots.filter(({ id }) => idPrefix !== '' && id.startsWith(idPrefix))
  return named.some(({ mark }) => mark) ? named : snapshots.filter(({ mark }) => !mark)
}

/** Hides a marked snapshot if its verified version exists. An append-only store keeps both. */
export function withoutMarkedTwins(snapshots: readonly Snapshot[]): readonly Snapshot[] {
  return withoutProved(snapshots, ({ timeMs }) => timeMs)
}

/** A run reads a volume again if it changed during the first read. This hides the first snapshot, which only pruning needs. */
export function withoutRepeatedReads(snapshots: readonly Snapshot[]): readonly Snapshot[] {
  return withoutProved(snapshots, ({ number }) => number)
}

function withoutProved(snapshots: readonly Snapshot[], momentOf: (one: Snapshot) => number): readonly Snapshot[] {
  const isUnproven = (one: Snapshot): boolean => one.kind === 'volume' && one.mark === 'inconsistent'
  const readOf = (one: Snapshot): string =>
    one.kind === 'volume' ? [one.writer, one.runId, momentOf(one), one.line, one.node, one.name].join('\n') : one.id
  const proved = new Set(snapshots.filter((one) => !isUnproven(one)).map(readOf))
  return snapshots.filter((one) => !isUnproven(one) || !proved.has(readOf(one)))
}

export function markNotes({ id, mark }: VolumeSnapshot): readonly string[] {
  if (mark !== 'inconsistent') return []
  return [`WARNING: the snapshot ${id.slice(0, 8)} is inconsistent: its files are not from one moment.`]
}
