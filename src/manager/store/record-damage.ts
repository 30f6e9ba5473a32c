// Remembers that somebody has met damage in the repository of backups. restic does not, and would build later snapshots on the damaged data.

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import { proposeCurrent } from './propose-current.ts'
import { type Proposer, type StoreView, updateTo } from './types.ts'

/** Returns whether the error is about damage. @param repositoryId restic's id of the repository that has failed */
export async function recordDamage(
  context: { readonly view: StoreView; readonly proposer: Proposer; readonly clock: Clock },
  repositoryId: string,
  error: unknown,
): Promise<boolean> {
  if (errorCode(error) !== 'REPOSITORY_DAMAGED') return false
  await proposeCurrent(context, (view) => {
    const current = view.get('repository', REPOSITORY_ID)
    if (current?.access.id !== repositoryId || (current.damage && !current.damage.isRemoved)) return undefined
    const at = current.damage?.at ?? formatTime(context.clock.wallMs())
    return [updateTo({ ...current, damage: { message: errorMessage(error), at } })]
  })
  return true
}
