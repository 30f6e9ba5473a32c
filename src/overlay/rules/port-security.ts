// Creates the nftables rules for one container's attachment to a network: the source addresses that the container may use, connections to
// itself through a virtual address, and the MAC of its gateway.

import type { OverlayNetwork } from '../../api/networks/data-plane.ts'
import { formatAddress, type IpAddress, parseAddress } from '../../lib/ip/cidr.ts'
import { attachmentMac, bridgeMac, bridgePort, gatewayIpv6, type WithPrefix } from '../records/data-plane-config.ts'
import { EGRESS_NETWORK_ID, type LocalAttachment } from '../records/desired-state.ts'
import { GATEWAY_MACS } from './balanced-replies.ts'
import { EMPTY_FRAGMENT, type Fragment, type SetElement } from './fragment.ts'

/** Map in the bridge table from a container's bridge port to the chain with the rules for the container's IPv6 addresses. */
export const OWN_TARGETS = 'targets6'
/** Chain in the bridge table for neighbour discovery packets in which a container announces one of its own addresses. */
export const NAMED_OWN_CHAIN = 'named_own'

export function portSecurityFragment(
  ranges: WithPrefix,
  local: LocalAttachment,
  network: OverlayNetwork | undefined,
): Fragment {
  const port = `"${bridgePort(local.endpointId)}"`
  const mac = attachmentMac(local)
  const given = local.addresses.flatMap((text) => parseAddress(text.split('/')[0] ?? '') ?? [])
  const gateway = local.networkId === EGRESS_NETWORK_ID || network?.ingress === true
  const derived = gateway
    ? given.filter(({ family }) => family === 4).map((one) => gatewayIpv6(ranges, formatAddress(one)))
    : []
  const addresses = unique([...given.map(formatAddress), ...derived])
  const elements: SetElement[] = []
  for (const address of addresses) {
    const text = formatAddress(address)
    const { family } = address
    elements.push({ table: 'bridge', set: `ports${family}`, key: `${port} . ${mac} . ${text}`, value: '' })
    elements.push({ table: 'dataPlane', set: `hairpin${family}`, key: `${text} . ${text}`, value: '' })
  }
  if (network && !gateway) {
    elements.push({ table: 'balanced', set: GATEWAY_MACS, key: port, value: bridgeMac(network) })
  }
  const linkLocal = linkLocalOf(mac)
  const chain = `own_${bridgePort(local.endpointId)}`
  elements.push(
    { table: 'bridge', set: 'ports6', key: `${port} . ${mac} . ${formatAddress(linkLocal)}`, value: '' },
    { table: 'bridge', set: OWN_TARGETS, key: port, value: `goto ${chain}` },
  )
  const own = [...addresses.filter(({ family }) => family === 6), linkLocal]
  return { ...EMPTY_FRAGMENT, bridgeChains: new Map([[chain, own.map(isTarget).join('\n    ')]]), elements }
}

function unique(texts: readonly string[]): readonly IpAddress[] {
  return [...new Set(texts)].flatMap((text) => parseAddress(text) ?? [])
}

/**
 * A rule that matches neighbour discovery packets which announce this address. Each address needs its own rule, since nft before 1.0.3 does
 * not support raw payload as the key of a set.
 */
function isTarget({ value }: IpAddress): string {
  return `@th,64,128 0x${value.toString(16).padStart(32, '0')} goto ${NAMED_OWN_CHAIN}`
}

/** The kernel's automatic link-local address for a MAC (RFC 4291, modified EUI-64). */
function linkLocalOf(mac: string): IpAddress {
  const bytes = mac.split(':').map((byte) => Number.parseInt(byte, 16))
  const [first = 0, second = 0, third = 0, ...rest] = bytes
  const identifier = [first ^ 2, second, third, 0xff, 0xfe, ...rest]
  const value = identifier.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n)
  return { family: 6, value: (0xfe80n << 112n) | value }
}
