// The chains of the host's table that let conntrack see each tunnel as one flow in each direction.
//
// A firewall may accept the tunnel's port only in the state `new`, so the packets must be tracked. But VXLAN takes its source port from a
// hash of the inner flow, and each connection between containers would cost the host two entries. So the port moves into two reserved bytes
// of the VXLAN header just before conntrack, and back just after it. The checksum holds in between, and firewalls and the wire see the
// packet unchanged. No packet answers port 0, so a flow never becomes `established`, which would open a port that the firewall closes.

import type { DataPlaneConfig } from '../records/data-plane-config.ts'

const CONNTRACK_PRIORITY = -200
/** Offsets in bits from the start of the UDP header. */
const SOURCE_PORT = 0
const RESERVED = 80

/** @param wireguardLinks pattern for the names of the WireGuard devices */
export function tunnelTrackingChains(config: DataPlaneConfig, wireguardLinks: string): string {
  const { dataPathPort, encryptedPort, hostLink } = config
  const received = [
    `udp dport ${dataPathPort} iifname != "${hostLink}" ip saddr @nodes4`,
    `udp dport ${dataPathPort} iifname != "${hostLink}" ip6 saddr @nodes6`,
    `udp dport { ${dataPathPort}, ${encryptedPort} } iifname "${wireguardLinks}"`,
  ]
  const sent = [
    'udp dport @tunnels ip daddr @nodes4',
    'udp dport @tunnels ip6 daddr @nodes6',
    `udp dport @tunnels oifname "${wireguardLinks}"`,
    `udp dport @tunnels_sealed oifname "${wireguardLinks}"`,
  ]
  return [
    chain('hide_port', [`@th,${RESERVED},16 0 ${moveTwoBytes(SOURCE_PORT, RESERVED)}`]),
    chain('restore_port', [moveTwoBytes(RESERVED, SOURCE_PORT)]),
    ...aroundConntrack('prerouting', received),
    ...aroundConntrack('output', sent),
    withoutNat('prerouting', 'dnat'),
    withoutNat('output', 'dnat'),
    withoutNat('postrouting', 'snat'),
  ].join('\n')
}

/**
 * Moves single bytes, because nft would list both at once as the port. It cannot load such a listing, which administrators save with their
 * own rules.
 */
function moveTwoBytes(from: number, to: number): string {
  return [0, 8].map((bit) => `@th,${to + bit},8 set @th,${from + bit},8 @th,${from + bit},8 set 0`).join(' ')
}

function aroundConntrack(hook: string, tunnels: readonly string[]): readonly string[] {
  return [
    chain(`${hook}_hide_port`, [
      `type filter hook ${hook} priority ${CONNTRACK_PRIORITY - 1}; policy accept;`,
      'meta l4proto != udp accept',
      ...tunnels.map((match) => `${match} goto hide_port`),
    ]),
    chain(`${hook}_restore_port`, [
      `type filter hook ${hook} priority ${CONNTRACK_PRIORITY + 1}; policy accept;`,
      'meta l4proto != udp accept',
      ...tunnels.map((match) => `udp sport 0 ${match} goto restore_port`),
    ]),
  ]
}

/**
 * Keeps the host's own NAT rules away from the tunnels, since nodes accept them only from each other's addresses. The first translation of a
 * flow is final, so this chain comes first and translates an address to itself.
 */
function withoutNat(hook: string, nat: 'dnat' | 'snat'): string {
  const address = nat === 'dnat' ? 'daddr' : 'saddr'
  const rules = ['tunnels', 'tunnels_sealed'].flatMap((ports) =>
    ['ip', 'ip6'].map((ip) => `udp dport @${ports} ct original proto-src 0 ${nat} ${ip} to ${ip} ${address}`),
  )
  return chain(`${hook}_without_nat`, [
    `type nat hook ${hook} priority ${CONNTRACK_PRIORITY + 2}; policy accept;`,
    ...rules,
  ])
}

function chain(name: string, lines: readonly string[]): string {
  return `  chain ${name} {\n${lines.map((line) => `    ${line}\n`).join('')}  }\n`
}
