// Ends the wait of nodes that have joined a cluster which wants encryption (`Node.awaitsEncryptionSince`), so that they get tasks.

import { sendsEncrypted } from '../../api/networks/cluster-encryption.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { encryptionWish } from '../addresses/encryption-wish.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { endOfWait } from '../loop/waits.ts'
import { type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { lackOfWireguard, lacksTrial, tunnelFault } from './encryption-faults.ts'

/** How long a step of the encryption may take without a fault. WireGuard repeats a lost handshake after 5 s. */
export const ENCRYPTION_STEP_MS = 20_000

/** This controller always checks the whole cluster, so it has a single key. */
export class EncryptionJoiners implements Controller {
  readonly name = 'encryption of joining nodes'

  start(): readonly string[] {
    return ['cluster']
  }

  affected({ objectKind }: StoreEvent): readonly string[] {
    return objectKind === 'node' || objectKind === 'cluster' ? ['cluster'] : []
  }

  reconcile(view: StoreView, _key: string, { nowMs }: ReconcileContext): Decision {
    const cluster = view.cluster()
    const waiting = view.list('node').filter(({ awaitsEncryptionSince }) => awaitsEncryptionSince)
    if (!cluster || waiting.length === 0) return NOTHING
    const isWanted = encryptionWish(view) !== 'off'
    const ends = waiting.map((node) => (isWanted ? endOfJoin(view, cluster, node, nowMs) : nowMs))
    const nextMs = Math.min(...ends.filter((endMs) => endMs > nowMs))
    return {
      transactions: waiting
        .filter((_, at) => ends[at]! <= nowMs)
        .map(({ awaitsEncryptionSince: _since, ...node }) => [updateTo(node)]),
      requeueAtMs: Number.isFinite(nextMs) ? nextMs : undefined,
    }
  }
}

/** Why a joining node gets no tasks until somebody acts; undefined if its wait ends by itself. */
export function joinerFault(view: StoreView, node: Node): string | undefined {
  return lackOfWireguard(node) ?? (sendsEncrypted(view.cluster()?.encryption) ? tunnelFault(view, node) : undefined)
}

/**
 * A cluster that still sends in clear normally begins to encrypt within seconds, so the node's tasks wait that long. If it is stuck, they
 * start, as they would on any other node.
 */
function endOfJoin(view: StoreView, cluster: Cluster, node: Node, nowMs: number): number {
  const isBlocked = (nodes: readonly Node[]): boolean => !sendsEncrypted(cluster.encryption) && nodes.some(blocks)
  // If a member keeps the cluster in clear anyway, the wait would protect nothing.
  const members = view.list('node').filter(({ awaitsEncryptionSince }) => !awaitsEncryptionSince)
  if (joinerFault(view, node)) return isBlocked(members) ? nowMs : Infinity
  const after = (time = ''): number => endOfWait(parseTime(time), ENCRYPTION_STEP_MS, nowMs)
  const latestMs = after(node.awaitsEncryptionSince)
  if (sendsEncrypted(cluster.encryption)) return sendsEncrypted(node.dataPath?.encryption?.stage) ? nowMs : latestMs
  // Only the node's first report shows whether it can encrypt.
  if (!node.dataPath?.port) return latestMs
  if (isBlocked(view.list('node'))) return nowMs
  return cluster.encryption ? Math.min(latestMs, after(cluster.meta.updatedAt)) : latestMs
}

function blocks(node: Node): boolean {
  return node.status.state === 'down' || lacksTrial(node) || !!lackOfWireguard(node)
}
