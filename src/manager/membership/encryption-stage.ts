// Moves the cluster through the stages of encryption (api/networks/cluster-encryption.ts), one step at a time, towards what its setting asks for.

import { ENCRYPTION_STAGES, type EncryptionJson, WIREGUARD_PORTS_TEXT } from '../../api/networks/cluster-encryption.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { type Controller, type Decision, NOTHING } from '../loop/controller.ts'
import { objectName } from '../store/lookup.ts'
import { type StoreEvent, type StoreView, updateTo } from '../store/types.ts'

const NAMED_MAX = 5

/** Why the cluster cannot take its next step because of this node. */
export interface EncryptionObstacle {
  readonly node: Node
  readonly text: string
}

export function encryptionStatus(view: StoreView): EncryptionJson {
  const cluster = view.cluster()
  const Obstacles = encryptionObstacles(view).map(({ node, text }) => `node ${objectName(node)} ${text}`)
  return { Stage: cluster?.encryption ?? 'off', IsWanted: isWanted(cluster), Obstacles }
}

/** Empty if the cluster has the stage that it wants, or may take the next step. */
export function encryptionObstacles(view: StoreView): readonly EncryptionObstacle[] {
  const cluster = view.cluster()
  if (!cluster || directionOf(cluster) === 0) return []
  const { encryption: stage = 'off' } = cluster
  const nodes = view.list('node')
  const beginsToSend = stage === 'handshakes' && isWanted(cluster)
  const owners = new Map(nodes.map((node) => [addressOf(node), node]))
  return nodes.flatMap((node) => {
    const fault = beginsToSend ? (faultOf(view, node) ?? sharedAddress(node, owners)) : undefined
    if (fault !== undefined) return { node, text: fault }
    // A node that is down may still send unencrypted, so it blocks turning encryption on, but not turning it off.
    if (node.status.state === 'down') return isWanted(cluster) && stage !== 'off' ? { node, text: 'is down' } : []
    return hasCaughtUp(cluster, node) ? [] : { node, text: 'has not taken the last step yet' }
  })
}

function hasCaughtUp(cluster: Cluster, { dataPath }: Node): boolean {
  if (!dataPath?.port) return true
  const reported = dataPath.encryption?.stage ?? 'off'
  // A node that has not left `off` yet need not do so for the cluster to return there.
  const mayStayOff = cluster.encryption === 'handshakes' && !isWanted(cluster)
  return reported === (cluster.encryption ?? 'off') || (mayStayOff && reported === 'off')
}

function faultOf(view: StoreView, { status, dataPath }: Node): string | undefined {
  if (status.state !== 'ready') return status.state === 'down' ? 'is down' : 'is not ready'
  if (!dataPath?.port) return undefined
  if (dataPath.encryptionKeys.length === 0) return `cannot encrypt: ${dataPath.encryptionProblem}`
  const others = (dataPath.encryption?.unreached ?? []).flatMap((id) => view.get('node', id) ?? [])
  const awaited = others
    .filter((other) => other.status.state === 'ready')
    .map(objectName)
    .sort(compareText)
  if (awaited.length === 0) return undefined
  const cause = dataPath.encryptionProblem || `let ${WIREGUARD_PORTS_TEXT} through in both directions`
  return `has had no WireGuard handshake with ${someOf(awaited, NAMED_MAX)}: ${cause}`
}

/** WireGuard accepts a source address from only one peer. */
function sharedAddress(node: Node, owners: ReadonlyMap<string, Node>): string | undefined {
  const other = owners.get(addressOf(node))
  return other && other.id !== node.id ? `has the same address as node ${objectName(other)}` : undefined
}

export function addressOf(node: Node): string {
  return node.dataPathAddress || node.status.address
}

function isWanted(cluster: Cluster | undefined): boolean {
  return settingValue(CLUSTER.encryption, cluster?.spec.Labels) === 'on'
}

function directionOf(cluster: Cluster): -1 | 0 | 1 {
  const { encryption: stage = 'off' } = cluster
  if (isWanted(cluster)) return stage === 'on' ? 0 : 1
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
    const cluster = view.cluster()
    if (!cluster || directionOf(cluster) === 0 || encryptionObstacles(view).length > 0) return NOTHING
    const { encryption: before = 'off', ...rest } = cluster
    const stage = ENCRYPTION_STAGES[ENCRYPTION_STAGES.indexOf(before) + directionOf(cluster)]!
    return {
      transactions: [[updateTo(stage === 'off' ? rest : { ...rest, encryption: stage })]],
      done: { message: 'the stage of encryption has changed', fields: { stage } },
    }
  }
}
