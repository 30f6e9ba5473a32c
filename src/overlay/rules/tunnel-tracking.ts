// The chains of the host's table that keep the tunnels to a few flows in conntrack.
//
// A firewall may accept the tunnel's port only in the state `new`, so the packets must be tracked. But VXLAN takes its source port from a
// hash of the inner flow, and each connection between containers would cost the host two entries. So our VXLANs use few source ports.
//
// VXLANs that an older version has created use any port, on this node or on a peer, and the kernel cannot change that. Their port moves into
// two reserved bytes of the VXLAN header just before conntrack, and back just after it. The checksum holds in between, and firewalls and the
// wire see the packet unchanged. That takes a tenth more processor time for a small packet, which is why new VXLANs do not rely on it.

import type { DataPlaneConfig } from '../records/data-plane-config.ts'

/**
 * The source ports of our VXLANs. Each one costs the host a conntrack entry for each peer and direction, and lets network cards and routers
 * spread the traffic further. They lie above every tunnel's port, so no tunnel packet looks like a reply, which firewalls accept.
 */
export const TUNNEL_SOURCE_PORTS = { first: 60_000, last: 60_015 } as const

const CONNTRACK_PRIORITY = -200
/** Offsets in bits from the start of the UDP header. */
const SOURCE_PORT = 0
const RESERVED = 80
const TUNNEL_PORTS = ['@tunnels', '@tunnels_sealed']

/** Of the chains that select tunnel packets: the last before conntrack, so that the host's own raw chains see the real port. */
export const BEFORE_CONNTRACK = CONNTRACK_PRIORITY - 1
/** The verdict for a tunnel packet in those chains. */
export const TRACK_TUNNEL = 'goto hide_port'

/** @param wireguardLinks pattern for the names of the WireGuard devices */
export function tunnelTrackingChains({ dataPathPort, encryptedPort }: DataPlaneConfig, wireguardLinks: string): string {
  const { first, last } = TUNNEL_SOURCE_PORTS
  return [
    chain('hide_port', [`udp sport != ${first}-${last} @th,${RESERVED},16 0 ${moveTwoBytes(SOURCE_PORT, RESERVED)}`]),
    restoringPort('prerouting', [String(dataPathPort), String(encryptedPort)]),
    restoringPort('output', TUNNEL_PORTS),
    withoutNat('prerouting', wireguardLinks),
    withoutNat('output', wireguardLinks),
    withoutNat('postrouting', wireguardLinks),
  ].join('\n')
}

/**
 * Moves single bytes, because nft would list both at once as the port. It cannot load such a listing, which administrators save with their
 * own rules.
 */
function moveTwoBytes(from: number, to: number): string {
  return [0, 8].map((bit) => `@th,${to + bit},8 set @th,${from + bit},8 @th,${from + bit},8 set 0`).join(' ')
}

function restoringPort(hook: string, ports: readonly string[]): string {
  return chain(`${hook}_restore_port`, [
    `type filter hook ${hook} priority ${CONNTRACK_PRIORITY + 1}; policy accept;`,
    ...ports.map((port) => `udp sport 0 udp dport ${port} ${moveTwoBytes(RESERVED, SOURCE_PORT)} accept`),
  ])
}

/**
 * Keeps the host's own NAT rules away from the tunnels, since nodes accept them only from each other's addresses. The first translation of a
 * flow is final, so this chain comes first and translates an address to itself.
 */
function withoutNat(hook: 'prerouting' | 'output' | 'postrouting', wireguardLinks: string): string {
  const [peer, link] = hook === 'prerouting' ? ['saddr', 'iifname'] : ['daddr', 'oifname']
  const [nat, address] = hook === 'postrouting' ? ['snat', 'saddr'] : ['dnat', 'daddr']
  const rules = Object.entries({ ip: '@nodes4', ip6: '@nodes6' }).flatMap(([ip, nodes]) =>
    [
      `udp dport @tunnels ${ip} ${peer} ${nodes}`,
      ...TUNNEL_PORTS.map((ports) => `udp dport ${ports} ${link} "${wireguardLinks}"`),
    ].map((match) => `${match} ${nat} ${ip} to ${ip} ${address}`),
  )
  return chain(`${hook}_without_nat`, [
    `type nat hook ${hook} priority ${CONNTRACK_PRIORITY + 2}; policy accept;`,
    ...rules,
  ])
}

function chain(name: string, lines: readonly string[]): string {
  return `  chain ${name} {\n${lines.map((line) => `    ${line}\n`).join('')}  }\n`
}
