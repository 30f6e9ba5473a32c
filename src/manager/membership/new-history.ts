// A restored or forced cluster continues from a state that may be older than the nodes' disks. So it cancels unfinished volume moves, job
// runs and releases, and its tasks wait until the nodes have reported their data (volumes/records/history.ts).

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import type { Volume } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { encryptionSetting } from '../addresses/encryption-wish.ts'
import { withoutWaiting, withState } from '../cron/settle-due-times.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { type Change, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { isLive, mayRun } from '../tasks/slots.ts'
import { updated } from '../volumes/claims/binding.ts'
import { hasLastingSlot, trackedMounts } from '../volumes/records/volume-users.ts'
import { isRestoring, unplaced } from '../volumes/restores/restores.ts'

/**
 * @param id the id of the new history; different for each restore
 * @param index the last index of the former history that the store has
 */
export function newHistory(view: StoreView, id: string, index = view.index): readonly Transaction[] {
  const cluster = view.cluster()
  if (!cluster) return []
  // A node that has never connected has no volumes of this cluster.
  const nodeIds = view.list('node').flatMap((node) => (node.description.Hostname === undefined ? [] : [node.id]))
  const unstarted = view
    .list('task')
    .filter((task) => isLive(task) && mayRun(task) && compareTaskStates(task.status.state, 'running') < 0)
    .filter((task) => hasLastingSlot(view, task) && trackedMounts(view, task).length > 0)
  const changes: readonly Change[] = [
    updateTo({ ...cluster, history: { id, nodeIds, index, encryptionSetting: encryptionSetting(cluster) } }),
    ...beginRecovery(view, id),
    ...view.list('volume').flatMap(withoutTransfer),
    ...schedulesAfterRestore(view),
    ...unstarted.map((task) => updateTo({ ...task, desiredState: 'shutdown' })),
  ]
  return packChanges(changes.map((change) => [change]))
}

/**
 * Records the id of the first history after `backup recover`. Data on the nodes that was written in neither this nor the current history
 * is a leftover, such as that of a rehearsal (volumes/records/leftovers.ts). A later restore must not change the id: the data that the
 * recovered cluster has written would then count as a leftover too.
 */
function beginRecovery(view: StoreView, history: string): readonly Change[] {
  const repository = view.get('repository', REPOSITORY_ID)
  if (!repository?.recovery || repository.recovery.history !== undefined) return []
  return [updateTo({ ...repository, recovery: { ...repository.recovery, history } })]
}

/**
 * Cancels the volume's move, or the restore that a user has asked for. The stored state may be older than the disks, so either may have
 * finished long ago, and tasks may have written since. If it ran again, it would replace those writes with older data.
 *
 * A restore that stands in for lost data begins again instead, because the volume's tasks may have nothing else to run on. That is safe:
 * the leader cancels such a restore when a node reports the lost data.
 */
function withoutTransfer(volume: Volume): readonly Change[] {
  if (isRestoring(volume) && volume.restore.isForLoss) return [updated(unplaced(volume), {})]
  return volume.move || volume.restore ? [updated(volume, { move: undefined, restore: undefined })] : []
}

/**
 * Ends unfinished releases, because the store may not know which of their migrations have run. A failed release with steps left is ended
 * too, because it would otherwise continue when its failed service recovers.
 */
export function endedReleases(store: StoreView, wallMs: number, why: string): readonly Transaction[] {
  const open = store.list('release').filter(({ stack, id, state, steps }) => {
    const hasStepsLeft = steps.some((step) => step.state === 'waiting')
    return state === 'running' || (state === 'failed' && hasStepsLeft && store.releasesOf(stack).at(-1)?.id === id)
  })
  const ids = new Set(open.map(({ id }) => id))
  // Remove the `pre_start` jobs of these releases, except those that may be running, which are left to finish.
  const hooks = store
    .list('service')
    .filter(
      ({ id, preStartOf }) => preStartOf && ids.has(preStartOf.releaseId) && !store.tasksOfService(id).some(mayRun),
    )
  const end = {
    state: 'overtaken',
    reason: `${why}: deploy again, or roll back`,
    endedAt: formatTime(wallMs),
  } as const
  return packChanges([
    ...open.map((one) => [updateTo({ ...one, ...end })]),
    ...hooks.map(({ id }): Transaction => [{ kind: 'remove', objectKind: 'service', id }]),
  ])
}

/**
 * Makes scheduled jobs idle. A run that is unfinished in the stored state may have finished since. If the job stayed active, the
 * orchestrator would start that run's tasks a second time.
 */
function schedulesAfterRestore(view: StoreView): readonly Change[] {
  return view.list('service').flatMap((service): readonly Change[] => {
    const { schedule, jobStatus } = service
    if (!schedule || !jobStatus) return []
    const idle = withoutWaiting({ ...service, jobStatus: { ...jobStatus, isIdle: true } }, 'the cluster was restored')
    return [updateTo(withState(idle, { mayBeOutdated: true }))]
  })
}
