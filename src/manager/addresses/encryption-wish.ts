// Whether the cluster should encrypt all traffic between its nodes: as its setting says, or without one, if they talk over public addresses.

import { hasFeature } from '../../api/feature-levels.ts'
import { isPublicAddress, talkInPublic } from '../../api/networks/cluster-encryption.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import type { StoreView } from '../store/types.ts'

/** `automatic`: the cluster wants encryption, although nobody has asked for it. */
export type EncryptionWish = 'off' | 'on' | 'automatic'

/** A large cluster asks at each change of a node, and would parse thousands of addresses each time. */
const publicNodes = new WeakMap<Node, boolean>()

/** @param changed a node as it is about to be stored */
export function encryptionWish(view: Pick<StoreView, 'cluster' | 'list'>, changed?: Node): EncryptionWish {
  const cluster = view.cluster()
  const setting = encryptionSetting(cluster)
  if (setting !== '' || !hasFeature(cluster, 'automaticEncryption')) return setting === 'on' ? 'on' : 'off'
  const nodes = view.list('node').map((node) => (node.id === changed?.id ? changed : node))
  return nodes.some(isPublic) && talkInPublic(nodes.map(addressOf).filter(Boolean)) ? 'automatic' : 'off'
}

/** The label's value; empty without the label. */
export function encryptionSetting(cluster: Cluster | undefined): string {
  return cluster?.spec.Labels?.[CLUSTER.encryption.label] ?? ''
}

export function withEncryptionSet(cluster: Cluster): Cluster {
  return { ...cluster, spec: { ...cluster.spec, Labels: { ...cluster.spec.Labels, [CLUSTER.encryption.label]: 'on' } } }
}

export function addressOf(node: Node): string {
  return node.dataPathAddress || node.status.address
}

function isPublic(node: Node): boolean {
  if (!publicNodes.has(node)) publicNodes.set(node, isPublicAddress(addressOf(node)))
  return publicNodes.get(node) === true
}
