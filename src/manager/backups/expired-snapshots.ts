// Decides which snapshots the repository no longer needs. restic's own policies compare times with the present and group by host, so a
// wrong clock or a rename would make them delete good history. Here the numbers of runs give the order, and no rule reads the present time.

import { type HistoryLength, PERIODS, type Period } from '../../api/backups/history-length.ts'
import type { Snapshot, VolumeSubject } from '../../api/backups/snapshot-tags.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { formatTime } from '../../lib/time/clock.ts'

export interface Retention {
  /** the number of the run that prunes */
  readonly runNumber: number
  /** the history of the cluster's states */
  readonly length: HistoryLength
  /** The history of the volume whose newest snapshot this is; `all` if none of its snapshots may go. */
  lengthOf(newest: Snapshot<VolumeSubject>): HistoryLength | 'all'
  /** ids of snapshots that must stay */
  readonly needed: ReadonlySet<string>
}

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** Pruning removes nothing that is younger. */
export const RECENT_MS = 48 * HOUR_MS
/** A longer time between two runs is taken for a step of the clock. */
const LONGEST_GAP_MS = 45 * DAY_MS
/** how many digits of an id a state's `uses` has */
const USED_DIGITS = 8

/** Numbers the periods, in UTC. A week begins on Monday, and 1970 began on a Thursday. */
const PERIOD_OF: Readonly<Record<Period, (timeMs: number) => number | string>> = {
  hours: (timeMs) => Math.floor(timeMs / HOUR_MS),
  days: (timeMs) => Math.floor(timeMs / DAY_MS),
  weeks: (timeMs) => Math.floor((timeMs / DAY_MS + 3) / 7),
  months: (timeMs) => formatTime(timeMs).slice(0, 'YYYY-MM'.length),
}

/**
 * The snapshots to forget; none unless the run has stored a state. States come first, so that an interruption leaves none without its data.
 * @param snapshots only those of this cluster
 */
export function expiredSnapshots(snapshots: readonly Snapshot[], retention: Retention): readonly Snapshot[] {
  const { runNumber, length, needed } = retention
  // No run has given a higher number yet, so such a snapshot must not push others out.
  const newestFirst = snapshots
    .filter(({ number }) => number <= runNumber)
    // Like a kept volume, the data that a restore has replaced stays until a user removes it.
    .filter((one) => one.kind !== 'volume' || one.mark !== 'replaced')
    .sort((a, b) => b.number - a.number || b.timeMs - a.timeMs)
  const states = newestFirst.filter((one) => one.kind === 'state')
  if (states[0]?.number !== runNumber) return []
  const recent = recentRuns(newestFirst)
  const isProtected = ({ id, number }: Snapshot): boolean => needed.has(id) || recent.has(number)
  const keptStates = [...history(states, length), ...states.filter(isProtected)]
  const used = new Set(keptStates.flatMap(({ uses }) => uses))
  const volumes = newestFirst.filter((one) => one.kind === 'volume')
  const sound = volumes.filter(({ mark }) => !mark)
  const kept = new Set<Snapshot>([
    ...keptStates,
    ...keptVolumes(sound, keptStates, retention),
    ...keptMarked(volumes, length),
  ])
  return newestFirst
    .filter((one) => !kept.has(one) && !isProtected(one) && !used.has(one.id.slice(0, USED_DIGITS)))
    .reverse()
    .sort((a, b) => Number(b.kind === 'state') - Number(a.kind === 'state'))
}

/**
 * A volume's history follows its line. So it continues after a move, a rename or a restore, and other data under the same name has a
 * history of its own. So have the snapshots of an emptied volume.
 */
function keptVolumes(
  newestFirst: readonly Snapshot<VolumeSubject>[],
  keptStates: readonly Snapshot[],
  retention: Retention,
): readonly Snapshot[] {
  const stateRuns = [...new Set(keptStates.map(({ number }) => number))]
  return [...groupBy(newestFirst, ({ line, isEmpty }) => `${line} ${isEmpty}`).values()].flatMap((own) => {
    const length = retention.lengthOf(own[0]!)
    if (length === 'all') return own
    const lastOfEachName = [...groupBy(own, ({ name }) => name).values()].map(([last]) => last!.number)
    return [...history(own, length), ...inRuns(own, [...lastOfEachName, ...atOrBefore(own, stateRuns)])]
  })
}

/** Inconsistent snapshots are retained separately, until the volume has a consistent one again. */
function keptMarked(newestFirst: readonly Snapshot<VolumeSubject>[], length: HistoryLength): readonly Snapshot[] {
  return [...groupBy(newestFirst, ({ line }) => line).values()].flatMap((own) => {
    const soundRun = own.find(({ mark }) => !mark)?.number ?? -1
    return history(
      own.filter(({ number }) => number > soundRun),
      length,
    )
  })
}

/** The snapshots of the last run in each period that `length` counts. */
function history<S extends Snapshot>(newestFirst: readonly S[], length: HistoryLength): readonly S[] {
  const runs = PERIODS.flatMap((period) =>
    [...groupBy(newestFirst, ({ timeMs }) => PERIOD_OF[period](timeMs)).values()]
      .slice(0, length[period])
      .map(([last]) => last!.number),
  )
  return inRuns(newestFirst, runs)
}

/** For each of the runs, the number of the newest snapshot that existed at its end. */
function atOrBefore(newestFirst: readonly Snapshot[], runs: readonly number[]): readonly number[] {
  return runs.flatMap((run) => newestFirst.find(({ number }) => number <= run)?.number ?? [])
}

/** A run may store a volume twice, and only a clock could tell which came last. So they stay or go together. */
function inRuns<S extends Snapshot>(snapshots: readonly S[], runs: readonly number[]): readonly S[] {
  const numbers = new Set(runs)
  return snapshots.filter(({ number }) => numbers.has(number))
}

/**
 * The runs that may be younger than 48 hours. A run's age is the sum of the gaps between the runs since, and what may be a step of a clock
 * does not count: a gap that is negative or very long, and the longest of the others.
 */
function recentRuns(newestFirst: readonly Snapshot[]): ReadonlySet<number> {
  const recent = new Set<number>()
  let laterMs: number | undefined
  let sumMs = 0
  let longestMs = 0
  for (const [number, [last]] of groupBy(newestFirst, (one) => one.number)) {
    const gapMs = (laterMs ?? last!.timeMs) - last!.timeMs
    if (gapMs > 0 && gapMs <= LONGEST_GAP_MS) {
      sumMs += gapMs
      longestMs = Math.max(longestMs, gapMs)
    }
    if (sumMs - longestMs > RECENT_MS) break
    recent.add(number)
    laterMs = last!.timeMs
  }
  return recent
}
