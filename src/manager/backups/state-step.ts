// The step of a run that stores the cluster's state. It follows the volumes and images, so the state names their snapshots. It then
// checks what a recovery needs: that the state can be read, and that one password opens both the repository and the state.

import { MAX_FAILED_VOLUMES } from '../../api/backups/run-outcome.ts'
import type { StateSubject } from '../../api/backups/snapshot-tags.ts'
import { IDENTITY_FILE, STATE_FILE } from '../../api/backups/state-keys.ts'
import { CodedError } from '../../lib/errors.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import { failedVolumes } from './failed-volumes.ts'
import { removeReplacedKeys, requirePasswordKey } from './password-keys.ts'
import { accessOf, originOf, snapshotsOf } from './repository.ts'
import { onRepositoryNode } from './repository-nodes.ts'
import { sealedBackup } from './sealed-backup.ts'
import type { StepContext } from './step-context.ts'

/** Stays below the limit for a snapshot's tags. Images come first, because nothing else keeps their snapshots. */
const MAX_USES = 1_900

export async function stateStep(context: StepContext, seal: typeof sealedBackup = sealedBackup): Promise<string> {
  const { view, commands, repository, run, clock, signal } = context
  const { keys, images = [] } = repository
  const earlier = view
    .list('volume')
    .flatMap((volume) => snapshotsOf(view, volume))
    .filter(({ runId }) => runId !== run.id)
  const uses = new Set([...images, ...earlier].map(({ snapshotId }) => snapshotId.slice(0, 8)))
  const outcome = { hasFailed: run.hasFailed, failed: failedVolumes(view, run).slice(0, MAX_FAILED_VOLUMES) }
  const subject: StateSubject = { kind: 'state', uses: [...uses].slice(0, MAX_USES), outcome }
  const fields = {
    repository: accessOf(repository),
    origin: originOf(view, repository, run),
    nowMs: clock.wallMs(),
    subject,
    name: STATE_FILE,
    beside: { [IDENTITY_FILE]: keys.sealedIdentity },
  }
  const sealed = await seal(view, keys.recipient, clock)
  await onRepositoryNode(context, async (nodeId) => {
    const node = new BackupCommands(commands, nodeId, signal)
    const { snapshotId } = await node.storeFiles(fields, sealed)
    // All states share the data of IDENTITY_FILE, so restic has not written it now.
    const readBytes = await node.readFile({ repository: fields.repository, snapshotId, name: '' })
    if (readBytes < sealed.length) throw new CodedError('RESTIC_FAILED', 'the stored state cannot be read back')
  })
  await requirePasswordKey(context)
  const { otherWriter } = repository
  const notes = [await removeReplacedKeys(context), otherWriter?.runId === run.id ? otherWriter.message : '']
  return [bytesSize(sealed.length), ...notes.filter(Boolean).map((note) => `WARNING: ${note}`)].join('; ')
}
