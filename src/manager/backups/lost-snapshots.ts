// Notices that the repository has lost the last snapshot of a volume or of the state. Pruning never removes those, so somebody else has.

import type { VolumeBackup } from '../../api/backups/records.ts'
import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import type { Volume } from '../../api/objects.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { proposeCurrent } from '../store/propose-current.ts'
import type { Change, StoreView } from '../store/types.ts'
import { updated } from '../volumes/claims/binding.ts'
import { lineageOf } from '../volumes/records/volume-users.ts'
import { coverageOf } from './coverage.ts'
import { backupOf, changeRepository } from './repository.ts'
import type { StepContext } from './step-context.ts'

const NAMED = 5
const VOLUMES_AT_ONCE = 50

/** Records the loss, and makes the volumes' records forget these snapshots. @param listed the cluster's own snapshots */
export async function recordLostSnapshots(context: StepContext, listed: readonly Snapshot[]): Promise<void> {
  const { view, repository, run, clock, signal } = context
  const { stateRun = 0, stateStoredAt } = repository
  const ids = new Set(listed.map(({ id }) => id))
  const bereft = (current: StoreView): readonly Volume[] =>
    current.list('volume').filter((volume) => {
      const stored = backupOf(current, volume)?.stored
      return stored !== undefined && !ids.has(stored.snapshotId)
    })
  const states = listed.filter(({ kind }) => kind === 'state')
  // A cluster that was restored to an earlier state does not know the later runs, which may have pruned what they have stored again.
  const isBehind = states.some(({ number }) => number > stateRun)
  const later = isBehind ? listed.filter((one) => one.kind === 'volume').filter(({ number }) => number > stateRun) : []
  const isStoredAgain = (volume: Volume): boolean =>
    later.some(({ name, line }) => name === volume.spec.Name || line === lineageOf(volume)?.line)
  const lacksState = stateStoredAt !== undefined && !states.some(({ number }) => number >= stateRun)
  const volumes = bereft(view).filter((volume) => coverageOf(view, volume).kind === 'due' && !isStoredAgain(volume))
  const names = [
    ...(lacksState ? ["the cluster's state"] : []),
    ...[...new Set(volumes.map(({ spec }) => spec.Name))].sort(),
  ]
  // The loss comes first, so that a new leader still finds it.
  if (names.length > 0 && repository.loss?.runId !== run.id) {
    const message = `the repository no longer has the last snapshot of ${someOf(names, NAMED)}`
    const loss = { runId: run.id, message, at: formatTime(clock.wallMs()) }
    await changeRepository(context, () =>
      signal.aborted ? undefined : { loss, ...(lacksState && { stateStoredAt: undefined }) },
    )
    context.log.warn({ err: message }, 'snapshots are lost')
  }
  while (bereft(view).length > 0) {
    signal.throwIfAborted()
    await proposeCurrent(context, (current) => {
      const some = signal.aborted ? [] : bereft(current).slice(0, VOLUMES_AT_ONCE)
      const changes = some.map((one) => updated(one, { backup: { ...one.backup!, stored: undefined, isLost: true } }))
      return changes.length > 0 ? changes : undefined
    })
  }
  await forgetAdvisedSnapshots(context, ids)
}

/** Advice may name a snapshot that is not a volume's last one, so its absence is no loss: pruning removes it in the end. */
async function forgetAdvisedSnapshots(context: StepContext, ids: ReadonlySet<string>): Promise<void> {
  const isGone = (backup: VolumeBackup | undefined): backup is VolumeBackup =>
    backup?.stored !== undefined && !ids.has(backup.stored.snapshotId)
  const changesOf = (volume: Volume): readonly Change[] => {
    const { earlierBackup, recovery } = volume
    if (isGone(earlierBackup)) return [updated(volume, { earlierBackup: undefined })]
    return recovery && isGone(recovery.backup)
      ? [updated(volume, { recovery: { ...recovery, backup: { repositoryId: recovery.backup.repositoryId } } })]
      : []
  }
  while (context.view.list('volume').some((volume) => changesOf(volume).length > 0)) {
    context.signal.throwIfAborted()
    await proposeCurrent(context, (current) => {
      const changes = context.signal.aborted ? [] : current.list('volume').flatMap(changesOf).slice(0, VOLUMES_AT_ONCE)
      return changes.length > 0 ? changes : undefined
    })
  }
}
