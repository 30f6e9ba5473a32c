// Notices that the repository has lost the last snapshot of a volume or of the state. Pruning never removes those, so somebody else has,
// unless the snapshot is only damaged.

import type { VolumeBackup } from '../../api/backups/records.ts'
import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import { unreadableDamage } from '../../api/backups/unreadable-text.ts'
import type { Volume } from '../../api/objects.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { proposeCurrent } from '../store/propose-current.ts'
import type { Change, StoreView } from '../store/types.ts'
import { updated } from '../volumes/claims/binding.ts'
import { lineageOf } from '../volumes/records/volume-users.ts'
import { coverageOf } from './coverage.ts'
import type { Listing } from './list-snapshots.ts'
import { withoutLastSnapshot } from './missing-snapshots.ts'
import { backupOf, changeRepository, damageOf } from './repository.ts'
import type { StepContext } from './step-context.ts'

const NAMED = 5
const VOLUMES_AT_ONCE = 50

/** Records the loss or the damage, and makes the volumes' records forget these snapshots. */
export async function recordLostSnapshots(
  context: StepContext,
  { own: listed, unreadable }: Pick<Listing, 'own' | 'unreadable'>,
): Promise<void> {
  const { view, repository, run, clock, signal } = context
  const { stateRun = 0, stateStoredAt } = repository
  const ids = new Set(listed.map(({ id }) => id))
  const isGone = (id: string): boolean => !ids.has(id)
  const states = listed.filter(({ kind }) => kind === 'state')
  // A cluster that was restored to an earlier state does not know the later runs, which may have pruned what they have stored again.
  const isBehind = states.some(({ number }) => number > stateRun)
  const later = isBehind ? listed.filter((one) => one.kind === 'volume').filter(({ number }) => number > stateRun) : []
  const isStoredAgain = (volume: Volume): boolean =>
    later.some(({ name, line }) => name === volume.spec.Name || line === lineageOf(volume)?.line)
  const lacksState = stateStoredAt !== undefined && !states.some(({ number }) => number >= stateRun)
  const missing = bereft(view, isGone)
  const damaged = bereft(view, (id) => unreadable.includes(id))
  // No record has the id of the state, so any other unreadable snapshot may be it.
  const isStateDamaged = lacksState && unreadable.length > damaged.length
  const volumes = missing.filter(
    (volume) => !damaged.includes(volume) && coverageOf(view, volume).kind === 'due' && !isStoredAgain(volume),
  )
  const names = [
    ...(lacksState && !isStateDamaged ? ["the cluster's state"] : []),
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
  if (isStateDamaged || damaged.length > 0) {
    const damage = { message: unreadableDamage(unreadable), at: formatTime(clock.wallMs()) }
    await changeRepository(context, (current) =>
      signal.aborted
        ? undefined
        : { ...(!damageOf(current) && { damage }), ...(isStateDamaged && { stateStoredAt: undefined }) },
    )
  }
  await dropFromRecords(context, isGone, listed)
}

/** Makes the volumes' records forget snapshots, so that no advice names them and no later run misses them. */
export async function dropFromRecords(
  context: StepContext,
  isGone: (id: string) => boolean,
  listed: readonly Snapshot[],
): Promise<void> {
  const { view, signal } = context
  const left = listed.filter(({ id }) => !isGone(id))
  while (bereft(view, isGone).length > 0) {
    signal.throwIfAborted()
    await proposeCurrent(context, (current) => {
      const some = signal.aborted ? [] : bereft(current, isGone).slice(0, VOLUMES_AT_ONCE)
      const changes = some.map((one) => updated(one, withoutLastSnapshot(one, left)))
      return changes.length > 0 ? changes : undefined
    })
  }
  await forgetAdvisedSnapshots(context, isGone)
}

function bereft(view: StoreView, isGone: (id: string) => boolean): readonly Volume[] {
  return view.list('volume').filter((volume) => {
    const stored = backupOf(view, volume)?.stored
    return stored !== undefined && isGone(stored.snapshotId)
  })
}

/** Advice may name a snapshot that is not a volume's last one, so its absence is no loss: pruning removes it in the end. */
async function forgetAdvisedSnapshots(context: StepContext, isGone: (id: string) => boolean): Promise<void> {
  const isStale = (backup: VolumeBackup | undefined): backup is VolumeBackup =>
    backup?.stored !== undefined && isGone(backup.stored.snapshotId)
  const changesOf = (volume: Volume): readonly Change[] => {
    const { earlierBackup, recovery } = volume
    if (isStale(earlierBackup)) return [updated(volume, { earlierBackup: undefined })]
    return recovery && isStale(recovery.backup)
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
