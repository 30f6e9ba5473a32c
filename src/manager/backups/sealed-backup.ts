// Creates an encrypted backup of a manager's state. Packing and encrypting are divided into short steps, so that the manager can serve
// requests meanwhile.

import { type BackupState, packBackup } from '../../api/kinds/backup-archive.ts'
import { allObjects } from '../../api/kinds/kinds.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'

/**
 * @param view the state to back up; later changes are not included
 * @param recipient "age1…": public key that the backup is encrypted for
 * @throws {CodedError} BACKUP_TOO_LARGE, NO_CLUSTER
 */
export async function sealedBackup(view: StoreView, recipient: string, clock: Clock): Promise<Buffer> {
  const state: BackupState = { index: view.index, objects: allObjects(view) }
  // The encryption code is loaded only here, because most nodes never make a backup.
  const { sealInSlices } = await import('../../lib/crypto/age-file.ts')
  return await sealInSlices(await packBackup(state, clock), recipient, clock)
}
