// Removes the locks that a killed restic has left. `restic unlock` compares a lock's time with its own clock, so with a wrong clock it
// breaks live locks, or never removes stale ones. A live restic replaces its lock every five minutes, so here a lock is stale if its id has
// lasted for half an hour of monotonic time.

import { errorMessage } from '../../lib/errors.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import type { StoreView } from '../store/types.ts'
import { eachNode } from './each-node.ts'
import { accessOf } from './repository.ts'
import { onRepositoryNode, resticNodes } from './repository-nodes.ts'
import type { StepContext } from './step-context.ts'

const STALE_MS = 30 * 60_000

/** for each manager, by the id of a lock: when it first saw that lock */
const FIRST_SEEN = new WeakMap<StoreView, ReadonlyMap<string, number>>()

/** restic cannot remove single locks, so a live one keeps the stale ones. A failure is only logged, because the locks may block nothing. */
export async function removeStaleLocks(context: StepContext): Promise<void> {
  const { view, commands, log, signal } = context
  const repository = accessOf(context.repository)
  const unlock = async (nodeId: string, all: boolean): Promise<void> => {
    await commands.call(nodeId, { kind: 'unlock-repository', repository, all }, signal)
  }
  try {
    const hasLocks = await onRepositoryNode(context, async (nodeId) => {
      const agesMs = await lockAgesMs(context, nodeId)
      if (agesMs.length === 0 || agesMs.some((ageMs) => ageMs < STALE_MS)) return agesMs.length > 0
      await unlock(nodeId, true)
      log.info({ locks: agesMs.length }, 'stale locks of the repository removed')
      return false
    })
    // A killed prune leaves a lock that blocks all backups. Its node knows at once that the process has ended.
    const nodes = hasLocks ? resticNodes(view).filter(({ status }) => status.state === 'ready') : []
    await eachNode(nodes, ({ id }) => unlock(id, false))
  } catch (error) {
    signal.throwIfAborted()
    log.warn({ err: errorMessage(error) }, 'could not remove stale locks of the repository')
  }
}

/** How long each lock has existed at least. */
async function lockAgesMs(context: StepContext, nodeId: string): Promise<readonly number[]> {
  const { view, commands, repository, clock, signal } = context
  const askedMs = clock.nowMs()
  const ids = await new BackupCommands(commands, nodeId, signal).ids({
    kind: 'list-locks',
    repository: accessOf(repository),
  })
  const seen = new Map(ids.map((id) => [id, FIRST_SEEN.get(view)?.get(id) ?? clock.nowMs()]))
  FIRST_SEEN.set(view, seen)
  return [...seen.values()].map((seenMs) => askedMs - seenMs)
}
