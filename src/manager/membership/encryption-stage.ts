// Moves the cluster through the stages of encryption (api/networks/cluster-encryption.ts), one step at a time, towards what it wants.

import { ENCRYPTION_STAGES, type EncryptionJson, sendsEncrypted } from '../../api/networks/cluster-encryption.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { addressOf, type EncryptionWish, encryptionWish, withEncryptionSet } from '../addresses/encryption-wish.ts'
import { type Controller, type Decision, NOTHING } from '../loop/controller.ts'
import { objectName } from '../store/lookup.ts'
import { type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { absence, lackOfWireguard, lacksTrial, tunnelFault } from './encryption-faults.ts'

/** Why the cluster cannot take its next step because of this node. */
export interface EncryptionObstacle {
  readonly node: Node
  readonly text: string
}

export function encryptionStatus(view: StoreView): EncryptionJson {
  const Obstacles = encryptionObstacles(view).map(({ node, text }) => `node ${objectName(node)} ${text}`)
  return { Stage: view.cluster()?.encryption ?? 'off', IsWanted: encryptionWish(view) !== 'off', Obstacles }
}

/** Empty if the cluster has the stage that it wants, or may take the next step. */
export function encryptionObstacles(view: StoreView): readonly EncryptionObstacle[] {
  const [cluster, wish] = [view.cluster(), encryptionWish(view)]
  if (!cluster || directionOf(cluster, wish) === 0) return []
  const { encryption: stage = 'off' } = cluster
  const nodes = view.list('node')
  const beginsToSend = stage === 'handshakes' && wish !== 'off'
  const owners = new Map(nodes.map((node) => [addressOf(node), node]))
  // A node that is down may still send unencrypted, so it blocks turning encryption on, but not turning it off. It would also miss the
  // smaller MTU of the first step, which only a user may risk.
  const needsAll = wish === 'automatic' || (wish === 'on' && stage !== 'off')
  return nodes.flatMap((node) => {
    const fault = beginsToSend ? (faultOf(view, node, wish) ?? sharedAddress(node, owners)) : undefined
    if (fault !== undefined) return { node, text: fault }
    if (node.status.state === 'down') return needsAll ? { node, text: 'is down' } : []
    return hasCaughtUp(cluster, node, wish) ? [] : { node, text: 'has not taken the last step yet' }
  })
}

function hasCaughtUp(cluster: Cluster, { dataPath }: Node, wish: EncryptionWish): boolean {
  if (!dataPath?.port) return true
  const reported = dataPath.encryption?.stage ?? 'off'
  // A node that has not left `off` yet need not do so for the cluster to return there.
  const mayStayOff = cluster.encryption === 'handshakes' && wish === 'off'
  return reported === (cluster.encryption ?? 'off') || (mayStayOff && reported === 'off')
}

function faultOf(view: StoreView, node: Node, wish: EncryptionWish): string | undefined {
  const isUnknown = node.awaitsEncryptionSince && !node.dataPath?.port
  const isUntried = wish === 'automatic' && lacksTrial(node)
  return (
    absence(node) ??
    (isUnknown ? 'has not reported its network yet' : undefined) ??
    lackOfWireguard(node) ??
    (isUntried ? 'runs an older version, which cannot test its tunnels: upgrade it' : undefined) ??
    tunnelFault(view, node)
  )
}

/** WireGuard accepts a source address from only one peer. */
function sharedAddress(node: Node, owners: ReadonlyMap<string, Node>): string | undefined {
  const other = owners.get(addressOf(node))
  return other && other.id !== node.id ? `has the same address as node ${objectName(other)}` : undefined
}

function directionOf({ encryption: stage = 'off' }: Cluster, wish: EncryptionWish): -1 | 0 | 1 {
  if (wish !== 'off') return stage === 'on' ? 0 : 1
  return stage === 'off' ? 0 : -1
}

/** This controller always checks the whole cluster, so it has a single key. */
export class EncryptionStages implements Controller {
  readonly name = 'encryption'

  start(): readonly string[] {
    return ['cluster']
  }

  affected({ objectKind }: StoreEvent): readonly string[] {
    return objectKind === 'node' || objectKind === 'cluster' ? ['cluster'] : []
  }

  reconcile(view: StoreView): Decision {
    const [cluster, wish] = [view.cluster(), encryptionWish(view)]
    if (!cluster) return NOTHING
    // With the label, the encryption stays when the addresses change, and users and older clients see it.
    if (wish === 'automatic' && sendsEncrypted(cluster.encryption))
      return {
        transactions: [[updateTo(withEncryptionSet(cluster))]],
        done: { message: 'encryption is turned on, because the nodes have public addresses', fields: {} },
      }
    const direction = directionOf(cluster, wish)
    if (direction === 0 || encryptionObstacles(view).length > 0) return NOTHING
    const { encryption: before = 'off', ...rest } = cluster
    const stage = ENCRYPTION_STAGES[ENCRYPTION_STAGES.indexOf(before) + direction]!
    return {
      transactions: [[updateTo(stage === 'off' ? rest : { ...rest, encryption: stage })]],
      done: { message: 'the stage of encryption has changed', fields: { stage } },
    }
  }
}
