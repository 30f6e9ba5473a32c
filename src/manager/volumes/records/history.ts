// After a restore or `--force-new-cluster`, the volume records may be older than the nodes' disks. This file tells which nodes may have
// newer data than the records show, because they have not reported their volumes since.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Task, Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown } from '../../tasks/slots.ts'
import { lineageOf, settingsOf } from './volume-users.ts'

/** The id of the cluster's current history, which changes with each restore. Empty if the cluster was never restored. */
export function historyOf(view: StoreView): string {
  return view.cluster()?.history?.id ?? ''
}

/** False for a task that the restored state already had. */
export function isOfPresentHistory(view: StoreView, { createdIndex = 0 }: Task): boolean {
  return createdIndex > (view.cluster()?.history?.index ?? -1)
}

/** Whether the node was in the cluster before the restore, and has not reported its volumes since. */
export function isUnheard(view: StoreView, nodeId: string): boolean {
  const history = view.cluster()?.history
  const node = history && view.get('node', nodeId)
  return node !== undefined && node.surveyedIn !== history?.id && history?.nodeIds.includes(nodeId) === true
}

/**
 * Whether the node has not reported its volumes since the restore and is not ready. Such a node will not report the end of its tasks for a
 * long time, so callers do not wait for that report.
 */
export function isSilent(view: StoreView, nodeId: string): boolean {
  return isUnheard(view, nodeId) && view.get('node', nodeId)?.status.state !== 'ready'
}

export function unheardNodes(view: StoreView): readonly Node[] {
  const history = view.cluster()?.history
  if (!history) return []
  return history.nodeIds.flatMap((id) => view.get('node', id) ?? []).filter((node) => node.surveyedIn !== history.id)
}

/** The nodes that have not reported since the restore, and still have time to connect. */
export function awaitedNodes(view: StoreView): readonly Node[] {
  return unheardNodes(view).filter((node) => !isDown(node))
}

/**
 * The ids of the nodes that may have newer data than the volume, and have not said so yet. If the volume's own node is one of them, it
 * comes first.
 */
export function nodesInDoubt(view: StoreView, volume: Volume): readonly string[] {
  const history = view.cluster()?.history
  const lineage = lineageOf(volume)
  if (!history || lineage?.history === history.id) return []
  const listed = volume.copies.map(({ nodeId }) => nodeId)
  const holders = [...new Set([volume.nodeId, ...listed, ...(lineage?.holders ?? [])])]
  // Any node may have newer data in these cases (`isAnywhere`):
  // - Only slots without a claim have written the data, so it may have replaced the data that was claimed.
  // - The volume or one of its copies is missing, so the data may have moved on to any node.
  // - The branch was never used (state 0), so it may be a leftover of a failed move.
  // - The volume has no lineage, because 0.2.0 has not stored where its copies went.
  const writers = lineage?.writers ?? []
  const isOfOthers =
    writers.length > 0 && !writers.some(({ slot }) => volume.slots.some((claim) => claim.slot === slot))
  const isAnywhere =
    (isOfOthers && volume.slots.length > 0) ||
    volume.presence === 'missing' ||
    lineage?.state === 0 ||
    (!volume.lineage && settingsOf(view, [volume]).copies > 0) ||
    holders.some((id) => id !== volume.nodeId && !listed.includes(id) && !isUnheard(view, id))
  const hasJoinedLater = (id: string): boolean =>
    id !== volume.nodeId && !view.get('node', id) && !history.nodeIds.includes(id)
  // A user may have chosen data that a node had set aside (`volume use`). That is rare, so wait for such nodes only if they are not down.
  // If the data has moved or was recovered since the backup, no record says which nodes these are. Neither does one for a folder.
  const keepers =
    (volume.isUnexplained && lineage?.past.length) || isFolder(volume.spec.Name)
      ? history.nodeIds
      : view.volumesKeptFrom(volume.spec.Name).map(({ nodeId }) => nodeId)
  return [
    ...new Set([
      ...holders.filter((id) => isUnheard(view, id) || hasJoinedLater(id)),
      ...(volume.formerHolders ?? []).filter((id) => isUnheard(view, id)),
      ...keepers.filter((id) => isUnheard(view, id) && !isDown(view.get('node', id))),
      ...(isAnywhere ? unheardNodes(view).map(({ id }) => id) : []),
    ]),
  ]
}
