// A disk may have no room for a snapshot beside the volume's data. The node then proves that it can read the snapshot while the tasks run,
// stores the present data in the repository once they have stopped, and only then deletes that data and downloads the snapshot.

import { hasFeature } from '../../api/feature-levels.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { accessOf, originOf, repositoryOf, requireRepository } from '../backups/repository.ts'
import { toStore } from '../backups/store-volumes.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import type { NodeCommands } from '../links/node-commands.ts'
import type { StoreView } from '../store/types.ts'
import type { Restoring } from './restores.ts'

interface InPlaceContext {
  readonly view: StoreView
  readonly commands: NodeCommands
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** The data that the download may replace; undefined if the restore's node has none, or the cluster could not store it. */
export function replaceable(view: StoreView, volume: Restoring): RequiredVolume | undefined {
  const { nodeId, restore, presence } = volume
  const repository = repositoryOf(view)
  const canStore = repository && !accessOf(repository).isReadOnly && hasFeature(view.cluster(), 'backupsInPlace')
  return canStore && nodeId === restore.toNodeId && presence === 'present' ? dataOf(volume) : undefined
}

export function dataOf({ spec, stamp }: Restoring): RequiredVolume {
  return { name: spec.Name, stamp }
}

/** Stores the volume's present data as a marked snapshot, and returns its id. */
export async function storeReplaced(volume: Restoring, context: InPlaceContext): Promise<string> {
  const { view, commands, clock, signal } = context
  const repository = requireRepository(view)
  const number = repository.run?.number || (repository.stateRun ?? 0)
  const { snapshots } = await new BackupCommands(commands, volume.nodeId, signal).storeVolumes({
    repository: accessOf(repository),
    origin: originOf(view, repository, { id: volume.restore.id, number }),
    nowMs: clock.wallMs(),
    volumes: [{ ...toStore(view, volume), hook: '' }],
    maxPauseMs: 0,
    takesFailures: true,
    isReplaced: true,
  })
  const stored = snapshots[0]!
  if ('snapshotId' in stored) return stored.snapshotId
  throw new CodedError(
    'CONFLICT',
    `the disk has no room for both, and the present data cannot be backed up: ${stored.failure}`,
  )
}
