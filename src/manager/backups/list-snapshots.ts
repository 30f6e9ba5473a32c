// Lists the snapshots in the repository, and tells the cluster's own from those of other clusters.

import { isOwnSnapshot } from '../../api/backups/recovery.ts'
import type { Snapshot } from '../../api/backups/snapshot-tags.ts'
import type { Repository } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { BackupCommands } from '../links/backup-commands.ts'
import type { NodeCommands } from '../links/node-commands.ts'
import type { StoreView } from '../store/types.ts'
import { withoutMarkedTwins } from './marked-snapshots.ts'
import { accessOf } from './repository.ts'
import { onRepositoryNode } from './repository-nodes.ts'

interface ListContext {
  readonly view: StoreView
  readonly commands: NodeCommands
  readonly signal: AbortSignal
}

export interface Listing
  extends Readonly<Record<'own' | 'ofRelatives' | 'ofOthers' | 'spentDrafts', readonly Snapshot[]>> {
  /** the ids of the snapshots, of any program, whose own files are damaged */
  readonly unreadable: readonly string[]
}

/** The oldest comes first. Runs are ordered by their numbers, so that a wrong clock does not count. */
export async function listSnapshots(context: ListContext, repository: Repository): Promise<readonly Snapshot[]> {
  return (await listWithRelatives(context, repository)).own
}

/**
 * `ofOthers` are the snapshots of all other clusters. `ofRelatives` are those among them with the same id: of the original of a recovered
 * cluster, or of one recovered from this one. `spentDrafts` are the cluster's drafts whose proved snapshot exists; no other list has them.
 */
export async function listWithRelatives(context: ListContext, repository: Repository): Promise<Listing> {
  const { view, commands, signal } = context
  const { snapshots: listed, unreadable } = await onRepositoryNode(context, (nodeId) =>
    new BackupCommands(commands, nodeId, signal).list({ repository: accessOf(repository) }),
  )
  const clusterId = view.cluster()?.id ?? ''
  const all = withoutMarkedTwins(listed).toSorted(
    (a, b) => a.number - b.number || a.timeMs - b.timeMs || compareText(a.id, b.id),
  )
  const isOwn = (snapshot: Snapshot): boolean =>
    snapshot.clusterId === clusterId && isOwnSnapshot(snapshot, repository.recovery, clusterId)
  const ofOthers = all.filter((snapshot) => !isOwn(snapshot))
  const shown = new Set(all)
  return {
    own: all.filter(isOwn),
    ofRelatives: ofOthers.filter((one) => one.clusterId === clusterId),
    ofOthers,
    unreadable,
    spentDrafts: listed.filter((one) => one.isDraft && !shown.has(one) && isOwn(one)),
  }
}
