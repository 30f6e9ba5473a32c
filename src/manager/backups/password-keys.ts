// Watches restic's key for the user's password. A recovery opens the repository and the state with one password. The cluster does not know
// it, but restic replaces the key when the password changes.

import type { RecordedKeys } from '../../api/backups/records.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import { accessOf, changeRepository } from './repository.ts'
import { onRepositoryNode } from './repository-nodes.ts'
import type { StepContext } from './step-context.ts'

/** @throws {CodedError} REPOSITORY_PASSWORD */
export async function requirePasswordKey(context: StepContext): Promise<void> {
  const { commands, signal } = context
  const repository = accessOf(context.repository)
  const known = context.repository.keys.passwordKeyIds
  // A repository that 0.4.0 has stored has no key id. Its `init` added the nodes' key, so the user's key is among the older ones.
  const command = {
    kind: 'list-keys',
    repository,
    ...(!known && repository.keyId && { before: repository.keyId }),
  } as const
  const ids = await onRepositoryNode(context, (nodeId) => new BackupCommands(commands, nodeId, signal).ids(command))
  if (!known) await changeKeys(context, { passwordKeyIds: ids })
  const needed = known ?? ids
  if (needed.length > 0 && needed.every((id) => ids.includes(id))) return
  throw new CodedError(
    'REPOSITORY_PASSWORD',
    'the repository no longer has the key for the password that opens the state, so a recovery would fail. If restic has changed the password, give the old and the new one to "swarmctl backup password"; otherwise run "swarmctl backup init" again',
  )
}

/** Call this only when a state with the present keys is stored. Returns why a key is left; the next run tries again. */
export async function removeReplacedKeys(context: StepContext): Promise<string> {
  const { commands, signal } = context
  const { replacedKeyIds = [] } = context.repository.keys
  if (replacedKeyIds.length === 0) return ''
  for (const id of replacedKeyIds) {
    const command = { kind: 'remove-key', repository: accessOf(context.repository), id } as const
    try {
      await onRepositoryNode(context, (nodeId) => commands.call(nodeId, command, signal))
    } catch (error) {
      if (signal.aborted || !(error instanceof CodedError)) throw error
      return `the old password still opens the repository, with the key ${id.slice(0, 8)}: ${errorMessage(error)}`
    }
  }
  await changeKeys(context, { replacedKeyIds: undefined })
  return ''
}

/** Does nothing if the user has set other keys since the step began. */
function changeKeys(context: StepContext, fields: Partial<RecordedKeys>): Promise<void> {
  return changeRepository(context, ({ keys }) =>
    keys.sealedIdentity === context.repository.keys.sealedIdentity ? { keys: { ...keys, ...fields } } : undefined,
  )
}
