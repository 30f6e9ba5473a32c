// Reads and changes what the store keeps about the cluster's repository.

import { REPOSITORY_ID, type RepositoryRecord, type VolumeBackup } from '../../api/backup/records.ts'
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
