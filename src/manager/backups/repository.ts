// Reads and changes what the store keeps about the cluster's repository.

import {
  type BackupRun,
  type Damage,
  REPOSITORY_ID,
  type RepositoryRecord,
  type StoredVolume,
  type VolumeBackup,
} from '../../api/backups/records.ts'
import { writerOf } from '../../api/backups/recovery.ts'
import type { KnownRepository } from '../../api/backups/repository-access.ts'
import type { SnapshotOrigin } from '../../api/backups/snapshot-tags.ts'
import type { Repository, Volume } from '../../api/objects.ts'
import { CodedError } from '../../lib/errors.ts'
import { proposeCurrent } from '../store/propose-current.ts'
import { type Proposer, type StoreView, updateTo } from '../store/types.ts'

/** undefined while backups are off, and in the view of a restricted caller */
export function repositoryOf(view: StoreView): Repository | undefined {
  return view.get('repository', REPOSITORY_ID)
}

/** @throws {CodedError} CONFLICT while backups are off */
export function requireRepository(view: StoreView): Repository {
  const repository = repositoryOf(view)
  if (repository) return repository
  throw new CodedError('CONFLICT', 'the cluster has no repository for backups: set one with "swarmctl backup init"')
}

/** @throws {CodedError} CONFLICT */
export function refuseRehearsal(repository: Repository | undefined): void {
  if (!repository?.recovery?.isRehearsal) return
  throw new CodedError('CONFLICT', 'this cluster is a rehearsal, which only reads its repository: use the real cluster')
}

/** What a command to a node says about the repository. */
export function accessOf(repository: Repository): KnownRepository {
  const { access, recovery } = repository
  return {
    ...access,
    ...(recovery?.isRehearsal && { isReadOnly: true }),
    ...(damageOf(repository) && { isDamaged: true }),
  }
}

/** The unrepaired damage that a check or any other read has found. */
export function damageOf({ damage, readBack }: RepositoryRecord): Damage | undefined {
  return damage ?? (readBack?.damage ? { message: readBack.damage, at: readBack.at } : undefined)
}

export function originOf(view: StoreView, { recovery }: Repository, { id, number }: BackupRun): SnapshotOrigin {
  const clusterId = view.cluster()?.id ?? ''
  return { clusterId, writer: writerOf(recovery, clusterId), runId: id, number }
}

/** Changes fields of the repository's record. Does nothing while backups are off, or if `change` returns undefined. */
export async function changeRepository(
  context: { readonly view: StoreView; readonly proposer: Proposer },
  change: (current: Repository) => Partial<RepositoryRecord> | undefined,
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const current = repositoryOf(view)
    const fields = current && change(current)
    return current && fields && [updateTo({ ...current, ...fields })]
  })
}

/** The volume's last results, unless they are about an earlier repository. */
export function backupOf(view: StoreView, { backup }: Volume): VolumeBackup | undefined {
  return backup?.repositoryId === repositoryOf(view)?.access.id ? backup : undefined
}

/** The snapshots that the volume's record names, the one for a recovery first. */
export function snapshotsOf(view: StoreView, volume: Volume): readonly StoredVolume[] {
  const { matching, stored } = backupOf(view, volume) ?? {}
  return [matching, stored].filter((one) => one !== undefined)
}
