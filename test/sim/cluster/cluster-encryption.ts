// The operator switches the encryption of all traffic on and off. When the cluster says `on`, no node sends in clear, and in the end it
// has what the operator has asked for.

import { sendsEncrypted } from '../../../src/api/networks/cluster-encryption.ts'
import { CLUSTER } from '../../../src/api/settings/cluster.ts'
import { encryptionStatus } from '../../../src/manager/membership/encryption-stage.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { SimMachine } from './cluster-machine.ts'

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

/** @returns texts for people; empty if everything is right */
export function encryptionComplaints(view: StoreView): readonly string[] {
  const { Stage, IsWanted, Obstacles } = encryptionStatus(view)
  const awaitsLostNode = IsWanted && view.list('node').some(({ status }) => status.state !== 'ready')
  return Stage === (IsWanted ? 'on' : 'off') || awaitsLostNode
    ? []
    : [`encryption stays at ${Stage}: ${Obstacles.join('; ')}`]
}
