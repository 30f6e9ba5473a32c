// Has nodes look into folders, and records what they find in those that only the default includes.

import type { FolderLook } from '../../api/backups/folder-look.ts'
import { MAX_MEASURED_FOLDERS } from '../../api/messages/backup-commands.ts'
import type { Volume } from '../../api/objects.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import { proposeCurrent } from '../store/propose-current.ts'
import { updated } from '../volumes/claims/binding.ts'
import { backupOf, repositoryOf } from './repository.ts'
import type { StepContext } from './step-context.ts'

export type MeasureContext = Pick<StepContext, 'view' | 'proposer' | 'commands' | 'repository' | 'clock' | 'signal'>

export interface MeasureLimits {
  readonly maxBytes: number
  readonly withinMs: number
}

const ANSWER_WITHIN_MS = 10_000
const VOLUMES_AT_ONCE = 50

/** Returns a look for each path. @throws the node's error */
export async function measureFolders(
  { commands, repository, clock, signal }: MeasureContext,
  nodeId: string,
  paths: readonly string[],
  limits: MeasureLimits,
): Promise<readonly FolderLook[]> {
  const looks: FolderLook[] = []
  while (looks.length < paths.length) {
    const some = paths.slice(looks.length, looks.length + MAX_MEASURED_FOLDERS)
    const fields = { repository: repository.access, paths: some, ...limits }
    const ask = (limited: AbortSignal): Promise<readonly FolderLook[]> =>
      new BackupCommands(commands, nodeId, limited).measureFolders(fields)
    looks.push(...(await withinTime(clock, limits.withinMs + ANSWER_WITHIN_MS, signal, ask)))
  }
  return looks
}

/** A folder that was moved meanwhile gets no look, so the run measures it again. @param runId empty outside a run */
export async function recordLooks(
  context: MeasureContext,
  runId: string,
  looks: readonly (readonly [Volume, FolderLook])[],
): Promise<void> {
  const repositoryId = context.repository.access.id
  for (let at = 0; at < looks.length; at += VOLUMES_AT_ONCE) {
    await proposeCurrent(context, (view) => {
      if (context.signal.aborted || repositoryOf(view)?.access.id !== repositoryId) return undefined
      const changes = looks.slice(at, at + VOLUMES_AT_ONCE).flatMap(([{ id, nodeId }, look]) => {
        const volume = view.get('volume', id)
        if (volume?.nodeId !== nodeId) return []
        const { failure, ...rest } = backupOf(view, volume) ?? {}
        // No run would end the failure of a folder that runs leave out.
        const isOut = look.kind === 'unstorable' || look.kind === 'empty'
        return updated(volume, {
          backup: { ...rest, ...(!isOut && failure && { failure }), repositoryId, look: { ...look, runId } },
        })
      })
      return changes.length > 0 ? changes : undefined
    })
  }
}
