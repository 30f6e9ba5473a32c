// Why a node's traffic cannot go through WireGuard. Each text continues a sentence that begins with the node's name.

import { WIREGUARD_PORTS_TEXT } from '../../api/networks/cluster-encryption.ts'
import type { Node } from '../../api/objects.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { objectName } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'

const NAMED_MAX = 5

export function absence({ status }: Node): string | undefined {
  if (status.state === 'ready') return undefined
  return status.state === 'down' ? 'is down' : 'is not ready'
}

export function lackOfWireguard({ dataPath }: Node): string | undefined {
  const isUnable = dataPath?.port && dataPath.encryptionKeys.length === 0
  return isUnable ? `cannot encrypt: ${dataPath.encryptionProblem}` : undefined
}

/** Whether the node's swarmd-net is of 0.9.0, which neither tries its tunnels nor answers others that do. */
export function lacksTrial({ dataPath }: Node): boolean {
  return dataPath?.encryption !== undefined && dataPath.encryption.trial === undefined
}

/** Leaves out the tunnels to nodes that cannot answer, because those nodes are named themselves. */
export function tunnelFault(view: StoreView, { dataPath }: Node): string | undefined {
  if (!dataPath?.encryption) return undefined
  const { unreached, trial } = dataPath.encryption
  const named = (ids: readonly string[] = [], counts: (other: Node) => boolean): string => {
    const others = ids.flatMap((id) => view.get('node', id) ?? []).filter((other) => !absence(other) && counts(other))
    return others.length === 0 ? '' : someOf(others.map(objectName).sort(compareText), NAMED_MAX)
  }
  const answers = (other: Node): boolean => other.dataPath?.port !== 0 && !lacksTrial(other) && !lackOfWireguard(other)
  const [strangers, silent, narrow] = [
    named(unreached, () => true),
    named(trial?.silent, answers),
    named(trial?.narrow, answers),
  ]
  const ports = dataPath.encryptionProblem || `let ${WIREGUARD_PORTS_TEXT} through in both directions`
  if (strangers) return `has had no WireGuard handshake with ${strangers}: ${ports}`
  if (silent)
    return `gets no overlay packet through WireGuard to ${silent} and back: ${ports}, and UDP ${dataPath.port} in and out on the links swc-wg*`
  if (narrow)
    return `gets only small packets through WireGuard to ${narrow} and back: let large ones through on ${WIREGUARD_PORTS_TEXT}, or lower the MTU of the node's link`
  return undefined
}
