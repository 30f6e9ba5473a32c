// The operator switches the encryption of all traffic on and off. When the cluster says `on`, no node sends in clear, and in the end it
// has what the operator has asked for. On public addresses it encrypts unasked.

import { sendsEncrypted } from '../../../src/api/networks/cluster-encryption.ts'
import type { Node } from '../../../src/api/objects.ts'
import { CLUSTER } from '../../../src/api/settings/cluster.ts'
import { encryptionSetting } from '../../../src/manager/addresses/encryption-wish.ts'
import { encryptionStatus } from '../../../src/manager/membership/encryption-stage.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { SimMachine } from './cluster-machine.ts'
import type { SimulatedCluster } from './simulated-cluster.ts'

export function encryptionSwitch(view: StoreView): readonly [label: string, value: string] {
  return [CLUSTER.encryption.label, encryptionStatus(view).IsWanted ? 'off' : 'on']
}

/** Each manager applies a step, some of them long after the nodes have taken the next one. */
const checked = new WeakMap<readonly SimMachine[], number>()

/** @throws {ClusterViolation} */
export function requireSafeStep({ old, new: next }: StoreEvent, machines: readonly SimMachine[]): void {
  if (old?.kind !== 'cluster' || next?.kind !== 'cluster' || next.meta.version <= (checked.get(machines) ?? 0)) return
  checked.set(machines, next.meta.version)
  if (old.encryption === 'on' || next.encryption !== 'on') return
  for (const { host, files, dataPlane } of machines) {
    const peer = [...dataPlane.state.peers.values()].find(({ encryption }) => !sendsEncrypted(encryption))
    if (files && files.nodeId === dataPlane.state.self?.nodeId && peer)
      throw new ClusterViolation(
        'nothing is sent in clear',
        `encryption is on, and ${host} sends in clear to ${peer.hostname}`,
      )
  }
}

/**
 * Traffic does not move behind a firewall that would drop it, and no restore brings it back into the clear.
 * @returns the command that opens the firewall
 */
export function watchPublicCluster(cluster: SimulatedCluster): () => void {
  const { machines, profile } = cluster
  if (!profile.publicAddresses) return () => {}
  let isClosed = profile.publicAddresses === 'firewalled'
  let wasSwitchedOff = false
  machines[0]?.dataPlane.dropLargePackets(isClosed)
  cluster.observers.add(({ old, new: next }) => {
    if (old?.kind === 'node' && next?.kind === 'node' && old.awaitsEncryptionSince && !next.awaitsEncryptionSince)
      cluster.mark('a joining node has waited for encryption')
    if (old?.kind !== 'cluster' || next?.kind !== 'cluster') return
    wasSwitchedOff ||= encryptionSetting(next) === 'off'
    if (sendsEncrypted(old.encryption) || !sendsEncrypted(next.encryption)) return
    if (isClosed) throw new ClusterViolation('traffic moves only through tunnels that work', machines[0]?.host ?? '')
    const isRestored = old.history?.encryptionSetting !== next.history?.encryptionSetting
    cluster.mark(isRestored ? 'a restored cluster encrypts again' : 'a public cluster begins to encrypt')
  })
  for (const { host, dataPlane } of machines)
    dataPlane.onClear = () => {
      if (!wasSwitchedOff) cluster.fail(new ClusterViolation('only a user ends encryption', host))
    }
  return () => {
    isClosed = false
    machines[0]?.dataPlane.dropLargePackets(false)
  }
}

/** @returns texts for people; empty if everything is right */
export function encryptionComplaints(view: StoreView): readonly string[] {
  const { Stage, IsWanted, Obstacles } = encryptionStatus(view)
  const isBlocked = ({ status, dataPath }: Node) =>
    status.state !== 'ready' || dataPath?.encryption?.trial?.narrow.length
  const hasCause = IsWanted && view.list('node').some(isBlocked)
  return Stage === (IsWanted ? 'on' : 'off') || hasCause
    ? []
    : [`encryption stays at ${Stage}: ${Obstacles.join('; ')}`]
}
