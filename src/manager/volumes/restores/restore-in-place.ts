// Decides whether a restore may replace a volume's data in place, on a disk without room for both, and backs that data up. The node proves
// that it can read the snapshot while the tasks run, stores the present data in the repository once they have stopped, and only then
// deletes that data and downloads the snapshot.

import { REPOSITORY_ID } from '../../../api/backups/records.ts'
import { writerOf } from '../../../api/backups/recovery.ts'
import type { RequiredVolume } from '../../../api/volumes/record.ts'
import { CodedError } from '../../../lib/errors.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { BackupCommands } from '../../links/backup-commands.ts'
import type { NodeCommands } from '../../links/node-commands.ts'
import type { StoreView } from '../../store/types.ts'
import type { Restoring } from './restores.ts'
import { volumeToStore } from './volume-to-store.ts'

interface InPlaceContext {
  readonly view: StoreView
  readonly commands: NodeCommands
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** The data that the download may replace; undefined if the restore's node has none, or the cluster could not store it. */
export function replaceable(view: StoreView, volume: Restoring): RequiredVolume | undefined {
  const { nodeId, restore, presence } = volume
  const repository = view.get('repository', REPOSITORY_ID)
  const canStore = repository && !repository.recovery?.isRehearsal
  return canStore && nodeId === restore.toNodeId && presence === 'present' ? dataOf(volume) : undefined
}

export function dataOf({ spec, stamp }: Restoring): RequiredVolume {
  return { name: spec.Name, stamp }
}

/** Stores the volume's present data as a marked snapshot, and returns its id. */
export async function storeReplaced(volume: Restoring, context: InPlaceContext): Promise<string> {
  const { view, commands, clock, signal } = context
  const repository = view.get('repository', REPOSITORY_ID)
  if (!repository) throw new CodedError('REPOSITORY_MISSING', 'the cluster has no repository any more')
  const clusterId = view.cluster()?.id ?? ''
  const number = repository.run?.number || (repository.stateRun ?? 0)
  const { snapshots } = await new BackupCommands(commands, volume.nodeId, signal).storeVolumes({
    repository: repository.access,
    origin: { clusterId, writer: writerOf(repository.recovery, clusterId), runId: volume.restore.id, number },
    nowMs: clock.wallMs(),
    volumes: [{ ...volumeToStore(view, volume, repository.access.id), hook: '' }],
    maxPauseMs: 0,
    takesFailures: true,
    isReplaced: true,
  })
  const stored = snapshots[0]!
  if ('snapshotId' in stored) return stored.snapshotId
  throw new CodedError('CONFLICT', `the disk has no room for both, and the present data stays: ${stored.failure}`)
}
