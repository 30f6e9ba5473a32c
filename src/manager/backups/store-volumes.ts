// Has a node store a group of volumes, and writes the results into the volumes' records.

import type { VolumeBackup } from '../../api/backups/records.ts'
import { hasFeature } from '../../api/feature-levels.ts'
import type { FailedVolume, VolumeToStore } from '../../api/messages/backup-commands.ts'
import type { Volume } from '../../api/objects.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import { proposeCurrent } from '../store/propose-current.ts'
import { type StoreView, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { isDefaultFolder } from '../tasks/default-folders.ts'
import { updated } from '../volumes/claims/binding.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import type { VolumeGroup } from '../volumes/records/volume-users.ts'
import { commonPauseMs, readSettings } from '../volumes/restores/read-settings.ts'
import { volumeToStore } from '../volumes/restores/volume-to-store.ts'
import { accessOf, backupOf, originOf, repositoryOf, snapshotsOf } from './repository.ts'
import type { StepContext } from './step-context.ts'

const FAILURE_LOG = 'could not back up volumes'

export async function storeVolumes(context: StepContext, group: VolumeGroup): Promise<void> {
  const { view, proposer, commands, repository, run, clock, log, signal } = context
  // A transaction that changes nothing proves that this manager still leads, and that the records are current.
  const index = await proposer.propose(group.map(unchanged))
  const settings = group.map((volume) => ({
    ...readSettings(view, volume),
    isByDefault: isDefaultFolder(view, volume),
  }))
  const { pauseMs, snapshots } = await new BackupCommands(commands, group[0].nodeId, signal).storeVolumes({
    repository: accessOf(repository),
    origin: originOf(view, repository, run),
    nowMs: clock.wallMs(),
    volumes: group.map((volume) => toStore(context, volume)),
    maxPauseMs: commonPauseMs(settings),
    takesFailures: true,
    takesFiles: hasFeature(view.cluster(), 'folderBackups'),
  })
  const lastCommonRun = group
    .filter((_, at) => 'failure' in snapshots[at]!)
    .flatMap((volume) => snapshotsOf(view, volume))[0]?.runId
  await record(context, group, (volume, at) => {
    const result = snapshots[at]!
    if ('failure' in result) return failed(context, volume, failureText(view, volume, result))
    const { snapshotId, timeMs, sizeBytes, addedBytes } = result
    const last = backupOf(view, volume)?.stored
    const isEmptied = sizeBytes === 0 && last !== undefined && (last.sizeBytes > 0 || last.isEmptied)
    const stored = { runId: run.id, snapshotId, takenAt: formatTime(timeMs), index, sizeBytes, addedBytes, pauseMs }
    const matching = snapshotsOf(view, volume).find(({ runId }) => runId === lastCommonRun)
    return { stored: { ...stored, ...(isEmptied && { isEmptied }) }, ...(matching && { matching }) }
  })
  const { nodeId } = group[0]
  const volumes = group.flatMap(({ spec }, at) => ('failure' in snapshots[at]! ? [] : spec.Name))
  if (volumes.length > 0) log.info({ volumes, nodeId, pauseMs }, 'volumes backed up')
  for (const [at, one] of snapshots.entries())
    if ('failure' in one) log.warn({ volumes: [group[at]!.spec.Name], nodeId, err: one.failure }, FAILURE_LOG)
}

/** Records that these volumes have failed in this run. */
export async function failVolumes(context: StepContext, group: VolumeGroup, message: string): Promise<void> {
  await record(context, group, (volume) => failed(context, volume, message))
  const volumes = group.map(({ spec }) => spec.Name)
  context.log.warn({ volumes, nodeId: group[0].nodeId, err: message }, FAILURE_LOG)
}

/** The volume keeps its last good snapshot. */
function failed(
  { view, run, clock }: StepContext,
  volume: Volume,
  message: string,
): Omit<VolumeBackup, 'repositoryId'> {
  return { ...backupOf(view, volume), failure: { runId: run.id, message, at: formatTime(clock.wallMs()) } }
}

function failureText(view: StoreView, { nodeId }: Volume, { failure, markedId }: FailedVolume): string {
  return markedId
    ? `its snapshot ${markedId.slice(0, 8)} is marked as inconsistent, because ${failure}`
    : `node ${nodeName(view, nodeId)} could not store it: ${failure}`
}

function toStore({ view, repository }: StepContext, volume: Volume): VolumeToStore {
  const { identity, ...rest } = volumeToStore(view, volume, repository.access.id)
  const mark = isDefaultFolder(view, volume) && ({ isByDefault: true } as const)
  return { ...rest, identity: { ...identity, ...mark }, hook: readSettings(view, volume).hook }
}

/** A volume that was moved or replaced meanwhile gets no result, so the run takes it again. */
async function record(
  context: StepContext,
  group: VolumeGroup,
  resultOf: (volume: Volume, at: number) => Omit<VolumeBackup, 'repositoryId'>,
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const repository = repositoryOf(view)
    if (context.signal.aborted || repository?.run?.id !== context.run.id) return undefined
    const results = group.flatMap(({ id, stamp }, at) => {
      const volume = view.get('volume', id)
      if (volume?.stamp !== stamp) return []
      const { look: _, ...result } = resultOf(volume, at)
      const look = isDefaultFolder(view, volume) && backupOf(view, volume)?.look
      return { volume, backup: { repositoryId: repository.access.id, ...result, ...(look && { look }) } }
    })
    const changes = results.map(({ volume, backup }) => updated(volume, { backup }))
    if (!repository.run.hasFailed && results.some(({ backup }) => backup.failure))
      changes.push(updateTo({ ...repository, run: { ...repository.run, hasFailed: true } }))
    return changes.length > 0 ? changes : undefined
  })
}
