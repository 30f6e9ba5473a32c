// Sets the repository for the cluster's backups, and turns backups off.

import type { NodeProblemJson, RepositoryJson, RepositoryRequest } from '../../../api/backups/json.ts'
import { REPOSITORY_ID } from '../../../api/backups/records.ts'
import {
  backendOf,
  type KnownRepository,
  parseAccess,
  type RepositoryAccess,
  shownAddress,
} from '../../../api/backups/repository-access.ts'
import { isStateKeys } from '../../../api/backups/state-keys.ts'
import { hasFeature } from '../../../api/feature-levels.ts'
import type { Repository } from '../../../api/objects.ts'
import { BACKUPS } from '../../../api/settings/backups.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { withinTime } from '../../../lib/async/within-time.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { findAnonymousData } from '../../backups/anonymous-volumes.ts'
import { eachNode } from '../../backups/each-node.ts'
import { leftOut } from '../../backups/left-out.ts'
import { trimLocalCopies } from '../../backups/local-copies.ts'
import { scheduledMs } from '../../backups/next-run.ts'
import { refuseRehearsal, repositoryOf, requireRepository } from '../../backups/repository.ts'
import { noRestic, resticNodes, resticObstacle } from '../../backups/repository-nodes.ts'
import { BackupCommands } from '../../links/backup-commands.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { updateTo } from '../../store/types.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'
import { surveyFolders } from './folders.ts'

const PROBE_WITHIN_MS = 60_000
const PASSWORD_BYTES = 32

/** Opens or creates the repository, stores it, and then tries it from every node. If it cannot be opened, nothing changes. */
export async function setRepository(
  context: MaintenanceContext,
  request: Readonly<Partial<Record<keyof RepositoryRequest, unknown>>>,
): Promise<RepositoryJson> {
  const { view, clock } = context
  const { isReadOnly: _, ...given } = parseAccess(request.Access)
  if (!isStateKeys(request.Keys)) throw refusal("the keys for the cluster's state are missing or invalid")
  const { recipient, sealedIdentity } = request.Keys
  refuseRehearsal(repositoryOf(view))
  const { access, isNew, passwordKeyId } = await open(context, given)
  const keys = { recipient, sealedIdentity, ...(passwordKeyId && { passwordKeyIds: [passwordKeyId] }) }
  const before = repositoryOf(view)
  const hasOtherPassword =
    before?.access.id === access.id &&
    before.stateRun !== undefined &&
    passwordKeyId !== undefined &&
    before.keys.passwordKeyIds?.includes(passwordKeyId) === false
  await proposeCurrent(context, () => {
    const current = repositoryOf(view)
    if (current?.access.id === access.id) {
      const { sealedPasswords, replacedKeyIds = [] } = current.keys
      const kept = {
        sealedPasswords,
        replacedKeyIds: replacedKeyIds.filter((id) => passwordKeyId && id !== passwordKeyId),
      }
      return [updateTo({ ...current, access, keys: { ...keys, ...kept }, loss: undefined, otherWriter: undefined })]
    }
    const now = formatTime(clock.wallMs())
    const object: Repository = {
      ...{
        kind: 'repository',
        id: REPOSITORY_ID,
        meta: current?.meta ?? { version: 0, createdAt: now, updatedAt: now },
      },
      ...{ access, keys, servedUntilMs: clock.wallMs(), setAt: now, succeededAt: '', recovery: current?.recovery },
    }
    return [current ? updateTo(object) : { kind: 'create', object }]
  })
  const [Problems, Folders] = await Promise.all([probeAll(context, access), surveyFolders(context)])
  const nextMs = scheduledMs(view, requireRepository(view), clock.wallMs())
  return {
    ID: access.id,
    Address: shownAddress(access.address),
    IsNew: isNew,
    ...(hasOtherPassword && { HasOtherPassword: true }),
    ...(nextMs !== undefined && { NextRunAt: formatTime(nextMs) }),
    Problems,
    Folders: hasFeature(view.cluster(), 'folderBackups') ? Folders : Folders.filter(({ ByDefault }) => !ByDefault),
    LeftOut: leftOut(view, await findAnonymousData({ ...context, repository: requireRepository(view) })),
  }
}

/** Leaves the repository as it is. Returns the nodes that still have their local copies; a second call asks them again. */
export async function removeRepository(context: MaintenanceContext): Promise<readonly NodeProblemJson[]> {
  // Without its record, a rehearsal would begin to send notifications and to run schedules.
  refuseRehearsal(repositoryOf(context.view))
  if (repositoryOf(context.view)?.recovery)
    throw new CodedError(
      'CONFLICT',
      `a recovered cluster keeps its repository, or it could no longer tell its snapshots from the original's: stop the backups with "swarmctl swarm update --label-add ${BACKUPS.schedule.label}=never"`,
    )
  await proposeCurrent(context, (view) =>
    repositoryOf(view) ? [{ kind: 'remove', objectKind: 'repository', id: REPOSITORY_ID }] : undefined,
  )
  return trimLocalCopies(context)
}

/** Returns the access for the nodes, which have a key of their own. */
async function open(
  context: MaintenanceContext,
  given: RepositoryAccess,
): Promise<{ readonly access: KnownRepository; readonly isNew: boolean; readonly passwordKeyId: string | undefined }> {
  const { view, commands, random, signal } = context
  // The user's password opens the cluster's state, so no worker may see it.
  const manager = resticNodes(view).find(({ role }) => role === 'manager')
  if (!manager) throw noRestic(view, 'manager')
  const node = new BackupCommands(commands, manager.id, signal)
  try {
    const { id, isNew, passwordKeyId, sshHostKeys } = await node.open({ access: given, creates: true, namesKey: true })
    const pinned = { ...given, ...(sshHostKeys && { sshHostKeys }) }
    const old = repositoryOf(view)?.access
    // restic tries only 20 keys, so new credentials must not add one each time.
    const kept = old?.id === id ? { ...pinned, id, password: old.password, keyId: old.keyId } : undefined
    if (kept && !(await probe(context, manager.id, kept))) return { access: kept, isNew, passwordKeyId }
    const password = Buffer.from(random.bytes(PASSWORD_BYTES)).toString('hex')
    const added = await node.open({ access: pinned, addedPassword: password })
    return { access: { ...pinned, id: added.id, password, keyId: added.keyId }, isNew, passwordKeyId }
  } catch (error) {
    const message = `node ${nodeName(view, manager.id)} cannot use the repository: ${errorMessage(error)}`
    throw new CodedError(errorCode(error) ?? 'UNKNOWN', message, { cause: error })
  }
}

async function probeAll(context: MaintenanceContext, access: KnownRepository): Promise<readonly NodeProblemJson[]> {
  const { view } = context
  const problems: NodeProblemJson[] = []
  await eachNode(view.list('node'), async (node) => {
    const Message = resticObstacle(node) || (await probe(context, node.id, access))
    if (Message) problems.push({ Node: nodeName(view, node.id), Message })
  })
  return problems.sort((a, b) => compareText(a.Node, b.Node))
}

/** Why the node cannot use the repository; empty if it can. */
function probe(context: MaintenanceContext, nodeId: string, repository: KnownRepository): Promise<string> {
  const { commands, clock, signal } = context
  return withinTime(clock, PROBE_WITHIN_MS, signal, async (limited) => {
    try {
      await commands.call(nodeId, { kind: 'probe-repository', repository }, limited)
      return ''
    } catch (error) {
      if (limited.aborted) return `it got no answer from the store within ${PROBE_WITHIN_MS / 1000}s`
      const isElsewhere = errorCode(error) === 'REPOSITORY_MISSING' || errorCode(error) === 'REPOSITORY_OTHER'
      return isElsewhere && backendOf(repository.address) === 'folder'
        ? 'it does not have this folder: mount the same storage at this path on every node'
        : errorMessage(error)
    }
  })
}
