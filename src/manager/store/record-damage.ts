// Records damage found in the backup repository. restic does not remember it, and would build later snapshots on the damaged data.

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import type { Repository } from '../../api/objects.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { proposeCurrent } from './propose-current.ts'
import { type Proposer, type StoreView, updateTo } from './types.ts'

/** Whether a repair has changed the repository since the record `before` was read. */
export function isRepairedSince(view: StoreView, before: Repository): boolean {
  return view.get('repository', REPOSITORY_ID)?.repairCount !== before.repairCount
}

/** Returns whether the error is about damage. @param before the repository's record from before the read that has failed */
export async function recordDamage(
  context: { readonly view: StoreView; readonly proposer: Proposer; readonly clock: Clock },
  before: Repository,
  error: unknown,
): Promise<boolean> {
  if (errorCode(error) !== 'REPOSITORY_DAMAGED') return false
  await proposeCurrent(context, (view) => {
    const current = view.get('repository', REPOSITORY_ID)
    if (current?.access.id !== before.access.id || isRepairedSince(view, before)) return undefined
    if (current.damage && !current.damage.isRemoved) return undefined
    const at = current.damage?.at ?? formatTime(context.clock.wallMs())
    return [updateTo({ ...current, damage: { message: errorMessage(error), at } })]
  })
  return true
}
