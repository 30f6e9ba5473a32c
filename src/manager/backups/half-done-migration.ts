// Tells whether a snapshot was taken after a failed migration, which may have written a part of its changes. Pure.

import type { Release, Volume } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { migratingSteps } from '../tasks/migrating-steps.ts'
import type { VolumeSnapshot } from './match-snapshots.ts'

/** A warning for each service whose last migration before the snapshot had failed. It needs the stack's history. */
export function halfDoneNotes(
  view: StoreView,
  snapshot: VolumeSnapshot,
  volume: Volume | undefined,
): readonly string[] {
  const { stack, timeMs } = snapshot
  const { at = '', takenAt = '' } = volume?.restored ?? {}
  const isUndone = ({ meta, endedAt }: Release): boolean =>
    at !== '' &&
    parseTime(takenAt) < parseTime(meta.createdAt) &&
    parseTime(endedAt) < parseTime(at) &&
    parseTime(at) < timeMs
  // For each service, the first of the failures since its last success.
  const failedIn = new Map<string, Release>()
  for (const release of view.releasesOf(stack)) {
    if (!release.endedAt || parseTime(release.endedAt) > timeMs || isUndone(release)) continue
    for (const { step } of migratingSteps(view, release)) {
      const { service, state, runsPreStart, hasFailedPreStart, taskId } = step
      const hasFailed = state === 'failed' && (runsPreStart ? hasFailedPreStart : taskId)
      if (state === 'done') failedIn.delete(service)
      else if (hasFailed && !failedIn.has(service)) failedIn.set(service, release)
    }
  }
  return [...failedIn].map(
    ([service, { number, meta }]) =>
      `WARNING: the migration ${service} had failed in release ${number}, so this backup may hold it half-done: \`--at ${meta.createdAt.slice(0, 19)}Z\` takes the last one before that release.`,
  )
}
