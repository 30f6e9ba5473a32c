// Says which VXLANs a node receives through WireGuard, so that forward-policy.ts can ask whether the host's firewall accepts them.

import { type DataPlaneConfig, wireguardDevices } from '../records/data-plane-config.ts'
import { type DesiredState, encryptionStage, hasEncryptedNetwork } from '../records/desired-state.ts'
import type { Tunnel } from './forward-policy.ts'

/** Leaves out the tunnel of a cluster with IPv6 addresses, since the firewall's rules are read for IPv4 only. */
export function wireguardTunnels(config: DataPlaneConfig, state: DesiredState): readonly Tunnel[] {
  if (state.peers.size <= 1) return []
  const links = wireguardDevices(config)
  const carriesAll = encryptionStage(state) !== 'off' && !state.self?.address.includes(':')
  return [
    ...(carriesAll ? [{ links, port: config.dataPathPort, states: ['untracked', 'new'] as const }] : []),
    ...(hasEncryptedNetwork(state) ? [{ links, port: config.encryptedPort, states: ['new'] as const }] : []),
  ]
}
