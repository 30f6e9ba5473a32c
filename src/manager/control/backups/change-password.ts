// `backup password`. The new password first gets a key of its own in the repository. One transaction then makes it the password of later
// states, and asks for a run. That run stores a state, and only then removes the old key. So after an interruption at any point, one of the
// two passwords recovers the cluster, and the command can be repeated.

import type { PasswordChangeJson, PasswordJson, PasswordRequest } from '../../../api/backups/json.ts'
import { parseAccess } from '../../../api/backups/repository-access.ts'
import { isStateKeys } from '../../../api/backups/state-keys.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { changeRepository, refuseRehearsal, requireRepository } from '../../backups/repository.ts'
import { noRestic, resticNodes } from '../../backups/repository-nodes.ts'
import { BackupCommands } from '../../links/backup-commands.ts'
import type { StoreView } from '../../store/types.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'

export function passwordJson(view: StoreView): PasswordJson {
  const { sealedIdentity, sealedPasswords, replacedKeyIds = [] } = requireRepository(view).keys
  return {
    SealedIdentity: sealedIdentity,
    ...(sealedPasswords && { SealedPasswords: sealedPasswords }),
    HasReplacedKey: replacedKeyIds.length > 0,
  }
}

export async function changePassword(
  context: MaintenanceContext,
  { Password, NewPassword, Keys, Replaces }: Readonly<Partial<Record<keyof PasswordRequest, unknown>>>,
): Promise<PasswordChangeJson> {
  const { view, commands, signal } = context
  const repository = requireRepository(view)
  const { access } = repository
  const old = parseAccess({ ...access, password: Password })
  const next = parseAccess({ ...access, password: NewPassword })
  if (!isStateKeys(Keys)) throw refusal("the keys for the cluster's state are missing or invalid")
  if (old.password === next.password) throw refusal('the new password is the same as the old one')
  refuseRehearsal(repository)
  // The user's passwords open the cluster's state, so no worker may see them.
  const manager = resticNodes(view).find(({ role }) => role === 'manager')
  if (!manager) throw noRestic(view, 'manager')
  const node = new BackupCommands(commands, manager.id, signal)
  const keyIdOf = async (given: typeof old): Promise<string | undefined> => {
    const opened = await node.open({ access: given, namesKey: true }).catch((error: unknown) => {
      if (errorCode(error) !== 'REPOSITORY_PASSWORD') throw error
    })
    if (opened && opened.id !== access.id)
      throw new CodedError('REPOSITORY_OTHER', "the repository at this address is not the cluster's")
    return opened?.passwordKeyId
  }
  // restic itself, or an interrupted request, may have added the new key or removed the old one.
  const oldKeyId = await keyIdOf(old)
  const keyId =
    (await keyIdOf(next)) ??
    (await node.open({ access: parseAccess(access), addedPassword: next.password, isForUser: true })).keyId ??
    ''
  const known = [keyId, oldKeyId, ...(repository.keys.replacedKeyIds ?? [])]
  const ofUsers = await node.ids({ kind: 'list-keys', repository: access, ofUsers: true })
  const { recipient, sealedIdentity, sealedPasswords } = Keys
  let id = context.objectId
  await changeRepository(context, ({ keys, run, requestedRunId }) => {
    if (keys.sealedIdentity === sealedIdentity) return undefined
    if (keys.sealedIdentity !== Replaces)
      throw new CodedError('CONFLICT', 'the password or the repository was changed meanwhile: repeat the command')
    const { replacedKeyIds = [] } = keys
    if (replacedKeyIds.includes(keyId) && run?.endedAt === '')
      throw new CodedError(
        'CONFLICT',
        'a backup is about to remove the key of this password: repeat the command after it',
      )
    id = requestedRunId ?? context.objectId
    const replaced = [...new Set([...replacedKeyIds, ...(oldKeyId ? [oldKeyId] : [])])].filter((one) => one !== keyId)
    return {
      keys: { recipient, sealedIdentity, sealedPasswords, passwordKeyIds: [keyId], replacedKeyIds: replaced },
      requestedRunId: id,
    }
  })
  return { ID: id, OtherKeyIDs: ofUsers.filter((one) => !known.includes(one)) }
}
