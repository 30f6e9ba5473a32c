// The part of the host's table that decides how conntrack sees the tunnels, and counts their packets for tracking-mode.ts. The port of
// encrypted networks is always tracked; the plain port only on the ways where the host's firewall needs it.
//
// VXLAN takes its source port from a hash of the inner flow, so each connection between containers would cost a tracking host two entries.
// Therefore the port moves into two reserved bytes of the VXLAN header just before conntrack, and back just after it. The checksum holds in
// between, and firewalls and the wire see the packet unchanged.

import type { DataPlaneConfig } from '../records/data-plane-config.ts'
import { elementFragment, type Fragment } from './fragment.ts'

/** The ways on which packets of the plain port pass the host's firewall. It may have other rules for each. */
export const TUNNEL_WAYS = ['in', 'out', 'wireguard_in', 'wireguard_out'] as const
export type TunnelWay = (typeof TUNNEL_WAYS)[number]

const CONNTRACK_PRIORITY = -200
const AFTER_FIREWALLS = 1_000_000
/** Offsets in bits from the start of the UDP header. */
const SOURCE_PORT = 0
const RESERVED = 80
const TUNNEL_PORTS = ['@tunnels', '@tunnels_sealed']

/** Of the chains that select tunnel packets: the last before conntrack, so that the host's own raw chains see the real port. */
export const BEFORE_CONNTRACK = CONNTRACK_PRIORITY - 1
/** The verdict in those chains for a packet that is always tracked. */
export const TRACK_TUNNEL = 'goto hide_port'

/** The verdict in those chains for a packet of the plain port. */
export function tunnelVerdict(way: TunnelWay): string {
  return `goto tunnel_${way}`
}

/** The names of a way's two counters, and of the set that has an element while the way is tracked. */
export function namesOf(way: TunnelWay): Readonly<Record<'offered' | 'passed' | 'tracked', string>> {
  return { offered: `offered_${way}`, passed: `passed_${way}`, tracked: `tracked_${way}` }
}

export function trackingFragment(tracked: readonly TunnelWay[]): Fragment {
  return elementFragment(tracked.map((way) => ({ table: 'host', set: namesOf(way).tracked, key: 'udp', value: '' })))
}

/** @param wireguardLinks pattern for the names of the WireGuard devices */
export function tunnelTrackingChains({ dataPathPort, encryptedPort }: DataPlaneConfig, wireguardLinks: string): string {
  const count = (way: TunnelWay): string => `counter name "${namesOf(way).passed}" accept`
  return [
    ...TUNNEL_WAYS.map(beforeFirewall),
    afterFirewall('input', [
      `th dport != ${dataPathPort} accept`,
      `iifname "${wireguardLinks}" ${count('wireguard_in')}`,
      `iif != "lo" ${count('in')}`,
    ]),
    afterFirewall('output', [
      'th dport != @tunnels accept',
      `oifname "${wireguardLinks}" ${count('wireguard_out')}`,
      `oif != "lo" ip daddr @nodes4 ${count('out')}`,
      `oif != "lo" ip6 daddr @nodes6 ${count('out')}`,
    ]),
    chain('hide_port', [`@th,${RESERVED},16 0 ${moveTwoBytes(SOURCE_PORT, RESERVED)}`]),
    restoringPort('prerouting', [String(dataPathPort), String(encryptedPort)]),
    restoringPort('output', TUNNEL_PORTS),
    withoutNat('prerouting', wireguardLinks),
    withoutNat('output', wireguardLinks),
    withoutNat('postrouting', wireguardLinks),
  ].join('\n')
}

/** Packets between nodes on one host are not counted, since firewalls accept everything on `lo`. */
function beforeFirewall(way: TunnelWay): string {
  const { offered, passed, tracked } = namesOf(way)
  const link = way === 'in' || way === 'wireguard_in' ? 'iif' : 'oif'
  const rules = [`${link} != "lo" counter name "${offered}"`, `meta l4proto @${tracked} ${TRACK_TUNNEL}`, 'notrack']
  return `  counter ${offered} { }
  counter ${passed} { }
  set ${tracked} { type inet_proto; }
${chain(`tunnel_${way}`, rules)}`
}

function afterFirewall(hook: 'input' | 'output', rules: readonly string[]): string {
  return chain(`${hook}_passed`, [
    `type filter hook ${hook} priority ${AFTER_FIREWALLS}; policy accept;`,
    'meta l4proto != udp accept',
    ...rules,
  ])
}

/**
 * Moves single bytes, because nft would list both at once as the port. It cannot load such a listing, which administrators save with their
 * own rules.
 */
function moveTwoBytes(from: number, to: number): string {
  return [0, 8].map((bit) => `@th,${to + bit},8 set @th,${from + bit},8 @th,${from + bit},8 set 0`).join(' ')
}

function restoringPort(hook: string, ports: readonly string[]): string {
  const rules = ports.map((port) => `udp dport ${port} ${moveTwoBytes(RESERVED, SOURCE_PORT)} accept`)
  const base = chain(`${hook}_restore_port`, [
    `type filter hook ${hook} priority ${CONNTRACK_PRIORITY + 1}; policy accept;`,
    `udp sport 0 goto ${hook}_hidden_port`,
  ])
  return `${chain(`${hook}_hidden_port`, rules)}${base}`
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
