// A connection to a virtual address is translated to a task's address, so the task's replies must be translated back. But the replies
// arrive on the bridge, where conntrack does not see them. (The module br_netfilter would change that, but slow down all connections
// between containers.) So this node notes each connection that it translates in an nftables set. Rules take the replies to noted
// connections off the bridge and pass them to the node's IP stack, where conntrack translates them. All other packets stay on the bridge,
// untracked.

import { type IpFamily, shortAddress } from '../../lib/ip/cidr.ts'
import { DATA_PLANE_TABLE } from '../records/data-plane-config.ts'

/**
 * Name of the bridge table that contains the noted connections. The kernel adds them itself, so this table is kept when
 * all others are replaced. Change its name when you change the definition of a set: nft refuses a new definition for an
 * existing set.
 */
export const BALANCED_TABLE = `${DATA_PLANE_TABLE}_balanced`
/** Map in BALANCED_TABLE from a bridge port to the MAC of the network's gateway, which is also the MAC of the bridge. */
export const GATEWAY_MACS = 'gateways'
/** Set in BALANCED_TABLE of the bridge ports of closed containers on overlays (closed-rules.ts). */
export const CLOSED_PORTS = 'closed_ports'

/**
 * Marks tell the bridge table how long to note the packet's connection: LASTING_MARK for established and half-closed TCP
 * connections, PASSING_MARK for UDP and for TCP connections that are opening or closed. They are set after routing and cleared
 * before the packet leaves, so no routing rule or tunnel sees them.
 */
const LASTING_MARK = 0x40001
const PASSING_MARK = 0x40000
/**
 * How long an established TCP connection stays in the set of noted connections after the client's last packet. conntrack has the same
 * timeout.
 */
const LASTING = '5d'
/** The rules treat a connection as established if its remaining conntrack timeout exceeds this. Other states have shorter timeouts. */
const LASTS_LONGER_THAN = '10m'
/** LASTS_LONGER_THAN for TCP. It is lower because conntrack cuts the timeout to 5 minutes while data or a FIN is unacknowledged. */
const TCP_LASTS_LONGER_THAN = '4m'
/**
 * How long UDP flows and opening or closed TCP connections stay in the set of noted connections after the client's last packet. This must
 * exceed the 2 minutes for which conntrack keeps a closed connection, but not by much: a full set refuses new connections.
 */
const PASSING = '3m'
/**
 * Maximum number of noted connections by IP family. Each stays for at least 3 minutes (PASSING), so there is room for
 * 2,900 new IPv4 connections a second. conntrack's default table has room for fewer.
 */
const MOST_KEYS = { 4: 524_288, 6: 131_072 } as const

/**
 * Rules in the inet table for packets between containers of one network. They mark packets to virtual addresses, so that the bridge table
 * notes their connections.
 */
export function noteBalanced(): string {
  return [
    `ct direction original ct status dnat ct expiration > ${LASTS_LONGER_THAN} meta mark set ${LASTING_MARK} accept`,
    `ct direction original ct status dnat meta l4proto tcp ct expiration > ${TCP_LASTS_LONGER_THAN} meta mark set ${LASTING_MARK} accept`,
    `ct direction original ct status dnat meta mark set ${PASSING_MARK}`,
    'accept',
  ].join('\n    ')
}

const FAMILIES = [4, 6] as const
const ip = (family: IpFamily) => (family === 4 ? 'ip' : 'ip6')
const both = (rule: (family: IpFamily) => string) => FAMILIES.map(rule).join('\n    ')

/** A set whose keys are the addresses, protocol and ports of replies. */
function keySet(family: IpFamily): string {
  const address = `ipv${family}_addr`
  const type = `${address} . inet_proto . inet_service . ${address} . inet_service`
  return `set balanced${family} { type ${type}; size ${MOST_KEYS[family]}; flags dynamic,timeout; timeout ${PASSING}; }`
}

const ofReply = (family: IpFamily) => `${ip(family)} saddr . meta l4proto . th sport . ${ip(family)} daddr . th dport`
const ofRequest = (family: IpFamily) => `${ip(family)} daddr . meta l4proto . th dport . ${ip(family)} saddr . th sport`
const forget = (family: IpFamily) => `delete @balanced${family} { ${ofRequest(family)} }`
const note = (family: IpFamily, key: string, timeout: string) =>
  `update @balanced${family} { ${key} timeout ${timeout} }`

/**
 * An nft script that replaces the table's rules and keeps the noted connections. It first declares all sets and chains,
 * since nft 0.9.8 crashes on a script that begins with `flush`.
 */
export function balancedTable(): string {
  const ref = `bridge ${BALANCED_TABLE}`
  return `table ${ref} {
  ${keySet(4)}
  ${keySet(6)}
  map ${GATEWAY_MACS} { type ifname : ether_addr; }
  set ${CLOSED_PORTS} { type ifname; }
  set closed4 { type ipv4_addr; }
  set closed6 { type ipv6_addr; }
  chain prerouting { type filter hook prerouting priority -200; policy accept; }
  chain closed { }
  chain answer { }
  chain up { }
  chain output { type filter hook output priority 0; policy accept; }
}
flush table ${ref}
table ${ref} {
  chain prerouting {
    iifname @${CLOSED_PORTS} goto closed
    # to this node itself, broadcast and multicast
    meta pkttype != other accept
    ip daddr @closed4 goto closed
    ${ofReply(4)} @balanced4 goto answer
    # a shortcut for the most common packets, which no rule below would change
    ip frag-off & 0x3fff == 0 tcp flags & (syn | ack) != syn accept
    ip6 daddr @closed6 goto closed
    ${ofReply(6)} @balanced6 goto answer
    # a new direct connection to a task from a client port that was noted before: its replies must not be translated
    ${both((family) => `tcp flags & (syn | ack) == syn ${forget(family)}`)}
    ${both((family) => `meta l4proto udp ${ofRequest(family)} @balanced${family} ${forget(family)}`)}
    ip6 saddr fe80::/10 accept
    # packets without ports may be replies: fragments, ICMP errors, echo replies, other protocols
    ip frag-off & 0x3fff != 0 goto up
    exthdr frag exists goto up
    meta l4proto { tcp, udp, sctp } accept
    icmp type { echo-reply, destination-unreachable, time-exceeded, parameter-problem } goto up
    icmpv6 type { echo-reply, destination-unreachable, packet-too-big, time-exceeded, parameter-problem } goto up
    meta l4proto { icmp, icmpv6 } accept
    ether type { ip, ip6 } goto up
  }

  # From or to a closed container: the routed rules decide about all but the search for neighbours.
  chain closed {
    ether type arp accept
    icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
    meta pkttype { broadcast, multicast } drop
    jump up
    drop
  }

  chain answer {
    # like conntrack: replies keep a UDP flow alive, and a reset connection ends soon
    ${both((family) => `meta l4proto udp ${note(family, ofReply(family), PASSING)}`)}
    ${both((family) => `tcp flags & rst == rst ${note(family, ofReply(family), PASSING)}`)}
    goto up
  }

  chain up {
    ether daddr set iifname map @${GATEWAY_MACS} meta pkttype set unicast accept
  }

  chain output {
    meta mark != { ${PASSING_MARK}, ${LASTING_MARK} } accept
    ${both((family) => `meta mark ${LASTING_MARK} ${note(family, ofRequest(family), LASTING)}`)}
    ${both((family) => `meta mark ${PASSING_MARK} ${note(family, ofRequest(family), PASSING)}`)}
    meta mark set 0
  }
}
flush map ${ref} ${GATEWAY_MACS}
flush set ${ref} ${CLOSED_PORTS}
flush set ${ref} closed4
flush set ${ref} closed6
`
}

/**
 * A line of `conntrack -L`. Groups: protocol, state (TCP only), original destination, and the replies' source, destination, source port and
 * destination port.
 */
const FLOW = /^(tcp|udp) +\d+ +\d+ (?:([A-Z_0-9]+) )?src=\S+ dst=(\S+) .*?src=(\S+) dst=(\S+) sport=(\d+) dport=(\d+)/

/** States of closed TCP connections. */
const OVER: ReadonlySet<string> = new Set(['TIME_WAIT', 'CLOSE', 'LAST_ACK'])

/**
 * An nft script that notes connections which conntrack knows but the table lacks, because they are older than the table or another program
 * deleted them from it. Without the script, these connections would break at the task's next packet.
 * @param listing output of `conntrack -L`
 * @param virtualIps the virtual addresses of all services on overlays
 */
export function noteKnown(listing: string, virtualIps: ReadonlySet<string>): string {
  const elements = { 4: new Set<string>(), 6: new Set<string>() }
  for (const line of virtualIps.size === 0 ? [] : listing.split('\n')) {
    const [, protocol, state, asked = '', from = '', to = '', sport, dport] = FLOW.exec(line) ?? []
    if (protocol === undefined || asked === from || OVER.has(state ?? '') || !virtualIps.has(shortAddress(asked)))
      continue
    const key = `${from} . ${protocol} . ${sport} . ${to} . ${dport}`
    elements[from.includes(':') ? 6 : 4].add(`${key} timeout ${state === 'ESTABLISHED' ? LASTING : PASSING}`)
  }
  return FAMILIES.flatMap((family) =>
    elements[family].size === 0
      ? []
      : [`add element bridge ${BALANCED_TABLE} balanced${family} { ${[...elements[family]].join(', ')} }\n`],
  ).join('')
}
