// What a worker's `hello` means for the cluster's encryption: a new node waits for it, and one that returns after a restore may bring it back.

import { hasFeature } from '../../api/feature-levels.ts'
import { sendsEncrypted } from '../../api/networks/cluster-encryption.ts'
import type { DataPlaneReport } from '../../api/networks/data-plane.ts'
import type { Node } from '../../api/objects.ts'
import { encryptionSetting, encryptionWish, withEncryptionSet } from '../addresses/encryption-wish.ts'
import { type StoreView, type Transaction, updateTo } from '../store/types.ts'

/**
 * Keeps tasks off a node that joins a cluster which wants encryption, until membership/encryption-joiners.ts lets them on.
 * @param node the record at the start of a session, still with its former description
 */
export function withEncryptionWait(view: StoreView, node: Node, now: string): Node {
  return isJoiningEncryption(view, node) ? { ...node, awaitsEncryptionSince: now } : node
}

/** Whether the node's first `hello` will begin such a wait. */
export function isJoiningEncryption(view: Pick<StoreView, 'cluster' | 'list' | 'managers'>, node: Node): boolean {
  const isFounder = node.manager !== undefined && view.managers().length === 1
  const isJoining = node.description.Hostname === undefined && !isFounder
  return isJoining && hasFeature(view.cluster(), 'automaticEncryption') && encryptionWish(view, node) !== 'off'
}

/**
 * Turns encryption on again in a restored cluster, if the node has begun to encrypt after the backup. This must be applied before the node
 * gets its records, which would make it send in clear. A setting that the user has changed since the restore holds.
 */
export function restoredEncryption(
  view: StoreView,
  nodeId: string,
  report: DataPlaneReport | undefined,
): Transaction | undefined {
  const [cluster, node, stage] = [view.cluster(), view.get('node', nodeId), report?.encryption?.stage]
  if (!cluster?.history || !node || !stage || !sendsEncrypted(stage) || sendsEncrypted(cluster.encryption))
    return undefined
  const { encryptionSetting: restored, ...history } = cluster.history
  const isUnheard = history.nodeIds.includes(nodeId) && node.surveyedIn !== history.id
  // A node that was down while the user turned encryption off has reported the same before.
  const isNews = isUnheard && !sendsEncrypted(node.dataPath?.encryption?.stage)
  if (!isNews || restored !== encryptionSetting(cluster)) return undefined
  return [updateTo(withEncryptionSet({ ...cluster, history, encryption: stage }))]
}
