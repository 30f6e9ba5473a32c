// Creates the nftables set elements that depend on other links of the host: the engine's bridges, and Tailscale.

import type { DataPlaneConfig } from '../records/data-plane-config.ts'
import { elementFragment, type Fragment, type SetElement } from './fragment.ts'

export interface HostLinks {
  /**
   * Names of the engine's bridges. Containers on cluster networks reach containers on these bridges only through published ports. The same
   * always holds for `docker0`.
   */
  readonly engineBridges: readonly string[]
  /** IPv4 address of `docker_gwbridge`; empty: the host has none. */
  readonly gatewayBridgeAddress: string
  readonly hasTailscale: boolean
  readonly lacksIpv6: boolean
}

export const NO_HOST_LINKS: HostLinks = {
  engineBridges: [],
  gatewayBridgeAddress: '',
  hasTailscale: false,
  lacksIpv6: false,
}

export function hostLinksFragment(config: DataPlaneConfig, links: HostLinks): Fragment {
  const { engineBridges, gatewayBridgeAddress, hasTailscale, lacksIpv6 } = links
  const element = (set: string, key: string, value = ''): SetElement => ({ table: 'host', set, key, value })
  return elementFragment([
    ...engineBridges.map((name) => element('engine_bridges', `"${name}"`)),
    ...(gatewayBridgeAddress === '' ? [] : [element('gateway_bridge', config.hostLinkAddress, gatewayBridgeAddress)]),
    ...(hasTailscale ? [element('renamed_sources', config.wireguardSubnet)] : []),
    ...(lacksIpv6 ? [{ ...element('without_ipv6', `"${config.dataPlaneLink}"`), table: 'dataPlane' as const }] : []),
  ])
}
