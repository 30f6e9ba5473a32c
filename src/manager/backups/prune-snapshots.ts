// The step of a run that removes expired snapshots, and then their data.

import type { HistoryLength } from '../../api/backups/history-length.ts'
import type { Snapshot, VolumeSubject } from '../../api/backups/snapshot-tags.ts'
import type { BackupCommand } from '../../api/messages/backup-commands.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { Scope } from '../../lib/async/scope.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { errorCode } from '../../lib/errors.ts'
import { countText } from '../../lib/text/count-text.ts'
import { sleep } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { labelsInEffect } from '../volumes/records/volume-users.ts'
import { expiredSnapshots, type Retention } from './expired-snapshots.ts'
import { listWithRelatives } from './list-snapshots.ts'
import { accessOf, backupOf, changeRepository, damageOf, requireRepository, snapshotsOf } from './repository.ts'
import { onRepositoryNode } from './repository-nodes.ts'
import { snapshotsInUse } from './snapshots-in-use.ts'
import { removeStaleLocks } from './stale-locks.ts'
import type { StepContext } from './step-context.ts'

/** The ids of one command must fit into a message and a command line. */
const IDS_AT_ONCE = 1_000
const POLL_MS = 100
const AFTER_RESTORE = 'postponed, because a restore is reading the repository'

export async function pruneSnapshots(context: StepContext): Promise<string> {
  const { view, repository, run, clock, signal } = context
  if (run.steps.state?.hasFailed !== false) return ''
  // An older snapshot may be the only whole one.
  if (damageOf(repository)) return 'postponed, because the repository is damaged'
  // The other cluster's snapshots would make this cluster's expire.
  if (repository.otherWriter?.runId === run.id && repository.otherWriter.passesForOwn)
    return 'postponed, because a second cluster writes to the repository'
  const { own, ofRelatives, spentDrafts } = await listWithRelatives(context, repository)
  // A recovered cluster and its original share their earlier snapshots, and the other one's states may still name some.
  const shared = new Set(ofRelatives.flatMap((one) => (one.kind === 'state' ? one.uses : [])))
  const expired = expiredSnapshots(own, retentionOf(view, run.number)).filter(({ id }) => !shared.has(id.slice(0, 8)))
  const isDue = expired.length > 0 || repository.hasUnusedData
  if (!isDue && spentDrafts.length === 0) return ''
  await removeStaleLocks(context)
  // A restore takes no lock, and a prune moves data that it may be reading. restic can be stopped at any moment.
  if (snapshotsInUse(view).length > 0) return isDue ? AFTER_RESTORE : ''
  const scope = new Scope(signal)
  scope.spawn('wait for a restore', async (waiting) => {
    while (!waiting.aborted && snapshotsInUse(view).length === 0) await sleep(clock, POLL_MS, waiting)
    void scope.close()
  })
  try {
    // A draft has no data of its own, so it needs no prune. Forget drafts first: without its verified snapshot, a draft would be listed.
    await forget({ ...context, signal: scope.signal }, spentDrafts, async () => {})
    if (!isDue) return ''
    await remove({ ...context, signal: scope.signal }, expired)
    return `removed ${expired.length > 0 ? countText(expired.length, 'old snapshot') : 'unused data'}`
  } catch (error) {
    if (scope.signal.aborted && !signal.aborted) return AFTER_RESTORE
    if (errorCode(error) === 'REPOSITORY_LOCKED') return 'postponed, because another restic has locked the repository'
    if (errorCode(error) === 'REPOSITORY_APPEND_ONLY') return 'nothing removed, because the store refuses deletions'
    throw error
  } finally {
    await scope.close()
  }
}

async function remove(context: StepContext, expired: readonly Snapshot[]): Promise<void> {
  await forget(context, expired, () =>
    changeRepository(context, ({ hasUnusedData }) => (hasUnusedData ? undefined : { hasUnusedData: true })),
  )
  await send(context, { kind: 'prune-repository', repository: accessOf(context.repository) })
  await changeRepository(context, () => ({ hasUnusedData: undefined }))
  context.log.info({ snapshots: expired.length }, 'repository pruned')
}

async function forget(
  context: StepContext,
  snapshots: readonly Snapshot[],
  afterEach: () => Promise<unknown>,
): Promise<void> {
  const repository = accessOf(context.repository)
  // restic retries each refused deletion for long, so the first command tries only one.
  for (let from = 0, to = 1; from < snapshots.length; from = to, to += IDS_AT_ONCE) {
    await send(context, { kind: 'forget-snapshots', repository, ids: snapshots.slice(from, to).map(({ id }) => id) })
    await afterEach()
  }
}

function send(context: StepContext, command: BackupCommand): Promise<unknown> {
  return onRepositoryNode(context, (nodeId) => context.commands.call(nodeId, command, context.signal))
}

function retentionOf(view: StoreView, runNumber: number): Retention {
  const length = settingValue(BACKUPS.history, view.cluster()?.spec.Labels)
  const volumes = view.list('volume')
  const named = groupBy(volumes, ({ spec }) => spec.Name)
  const lengthOf = ({ name, labels }: Snapshot<VolumeSubject>): HistoryLength | 'all' => {
    const present = named.get(name) ?? []
    if (present.some((volume) => backupOf(view, volume)?.failure)) return 'all'
    // The snapshot's own labels speak for a volume that was removed.
    const given = [labels, ...present.flatMap((volume) => labelsInEffect(view, volume))]
    return longest([length, ...given.flatMap((one) => settingValue(BACKUPS.volumeHistory, one) ?? [])])
  }
  const stored = volumes.flatMap((volume) => snapshotsOf(view, volume))
  const known = [...stored, ...(requireRepository(view).images ?? [])].map(({ snapshotId }) => snapshotId)
  return { runNumber, length, lengthOf, needed: new Set([...known, ...snapshotsInUse(view)]) }
}

function longest(lengths: readonly HistoryLength[]): HistoryLength {
  const most = (period: keyof HistoryLength): number => Math.max(...lengths.map((length) => length[period]))
  return { hours: most('hours'), days: most('days'), weeks: most('weeks'), months: most('months') }
}
