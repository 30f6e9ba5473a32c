// The fixed part of the nftables tables in the data plane's namespace. The rules route packets to tasks and isolate networks from each
// other. The tables also declare the sets and maps that fragments fill (see fragment.ts).

import {
  BRIDGE_PORT_PREFIX,
  DATA_PLANE_TABLE,
  type DataPlaneConfig,
  GATEWAY_BRIDGE,
  GATEWAY_TUNNEL,
  GATEWAY_TUNNEL_ENCRYPTED,
  OUTSIDE_MARK,
} from '../records/data-plane-config.ts'
import { BALANCED_TABLE, balancedTable, GATEWAY_MACS, noteBalanced } from './balanced-replies.ts'
import { hopLimitChains } from './hop-limit.ts'
import { memberMaps } from './members.ts'
import { NAMED_OWN_CHAIN, OWN_TARGETS } from './port-security.ts'
import { ACCEPT_PROBES, ACCEPT_TRIALS, PROBE_CHAINS, RECEIVE_PROBES } from './probe-rules.ts'

/** Name of the chain that refuses connections if no task can take them. */
export const REFUSE_CHAIN = 'refuse'
/** Name of the chain that lets a closed container do nothing but answer (closed-rules.ts). */
export const CLOSED_CHAIN = 'closed'
/** Name of the chain that gives a client the gateway's address. */
export const MASQUERADE_CHAIN = 'hide_client'
/** Names of counters in the inet table. */
export const ISOLATED_COUNTER = 'isolated'
export const MASQUERADED_COUNTER = 'masqueraded'
/** Name of the counter in the bridge table. */
export const SPOOFED_COUNTER = 'spoofed'

/**
 * Arguments of `nft` calls that test whether the tables in the data plane's namespace exist: a call fails if its table
 * is missing. `nft list tables` would be slow, since it first reads all chains and sets.
 */
export const PRESENCE_QUERIES: readonly { readonly table: string; readonly args: readonly string[] }[] = [
  { table: `table inet ${DATA_PLANE_TABLE}`, args: ['list', 'set', 'inet', DATA_PLANE_TABLE, 'draining4'] },
  { table: `table bridge ${DATA_PLANE_TABLE}`, args: ['-t', 'list', 'set', 'bridge', DATA_PLANE_TABLE, 'ports4'] },
  { table: `table bridge ${BALANCED_TABLE}`, args: ['list', 'map', 'bridge', BALANCED_TABLE, GATEWAY_MACS] },
]

export function dataPlaneTables(config: DataPlaneConfig): string {
  return `${inetTable(config)}${bridgeTable()}${balancedTable()}`
}

const TUNNELS = `{ "${GATEWAY_TUNNEL}", "${GATEWAY_TUNNEL_ENCRYPTED}" }`

function inetTable({
  backendSubnet,
  dnsAddress,
  entryAddress,
  dataPlaneLink: up,
  dataPlaneLinkAddress,
  dataPlaneLinkAddressV6,
  hostLinkAddress,
  hostLinkAddressV6,
  linkSubnet,
  linkSubnetV6,
}: DataPlaneConfig): string {
  const entrances = `{ "${up}", "${GATEWAY_TUNNEL}", "${GATEWAY_TUNNEL_ENCRYPTED}" }`
  return `table inet ${DATA_PLANE_TABLE}
delete table inet ${DATA_PLANE_TABLE}
table inet ${DATA_PLANE_TABLE} {
  counter ${ISOLATED_COUNTER} { }
  counter ${MASQUERADED_COUNTER} { }

  # virtual addresses, by the bridge of their network; published ports
  map vips4 { type ifname . ipv4_addr : verdict; }
  map vips6 { type ifname . ipv6_addr : verdict; }
  map ports4 { type inet_proto . inet_service : verdict; }
  map ports6 { type inet_proto . inet_service : verdict; }
  # published ports that a container of this node may have in host mode too
  map shared4 { type inet_proto . inet_service : verdict; }
  map shared6 { type inet_proto . inet_service : verdict; }
  # numbered end points, from which chains choose
${memberMaps()}
  # pairs of equal addresses: a task that connected to itself through a virtual address
  set hairpin4 { type ipv4_addr . ipv4_addr; }
  set hairpin6 { type ipv6_addr . ipv6_addr; }
  # pairs of equal bridges: packets may be forwarded within one network only
  set overlays { type ifname . ifname; }
  set subnets4 { type ipv4_addr; flags interval; }
  set subnets6 { type ipv6_addr; flags interval; }
  # gateway addresses of this node's tasks, with a chain that knows their overlays
  map clients4 { type ipv4_addr : verdict; }
  map clients6 { type ipv6_addr : verdict; }
  # gateway addresses of containers that are on internal networks only
  set confined4 { type ipv4_addr; }
  set confined6 { type ipv6_addr; }
  # addresses of closed containers, with a chain that knows whom they may reach
  map closed4 { type ipv4_addr : verdict; }
  map closed6 { type ipv6_addr : verdict; }
  # the link to the host, if the host has no IPv6 address
  set without_ipv6 { type ifname; }
  # gateway addresses of tasks on encrypted networks, reached over WireGuard only
  set sealed4 { type ipv4_addr; }
  set sealed6 { type ipv6_addr; }
  # conntrack zones and marks of other nodes, by the MAC of their gateway tunnel
  map zones { typeof ether saddr : ct zone; }
  map zones_sealed { typeof ether saddr : ct zone; }
  map marks { type ether_addr : mark; }
  map marks_sealed { type ether_addr : mark; }
  # this node's address on the gateway network; empty while there is no such network
  map own4 { type ifname : ipv4_addr; }
  map own6 { type ifname : ipv6_addr; }
  # the containers' default gateways on this node
  set gateways4 { type ipv4_addr; }
  set gateways6 { type ipv6_addr; }
  # gateway addresses of this node's HTTP proxies, and of their back ends by virtual address
  set proxies { type ipv4_addr; }
  map backends { type ipv4_addr : ipv4_addr; }
  # back ends that listen on another port than their route names
  map route_ports { type ipv4_addr . inet_service : verdict; }
  # a successor, an address of its own node, and a published port on which other clients wait for that successor
  set self_calls { type ipv4_addr . ipv4_addr . inet_service; }
  # gateway addresses of tasks that are about to stop, with packet counters
  set draining4 { type ipv4_addr; counter; }
  set draining6 { type ipv6_addr; counter; }

  chain ${REFUSE_CHAIN} {
    meta l4proto tcp reject with tcp reset
    reject
  }

  chain ${CLOSED_CHAIN} {
    ct direction reply return
    ct state invalid drop
    counter name "${ISOLATED_COUNTER}" goto ${REFUSE_CHAIN}
  }

  ${PROBE_CHAINS}

  # Connections from one client port through two entry nodes look the same here, so each entry node has its own conntrack zone.
  chain raw {
    type filter hook prerouting priority raw; policy accept;
    ${RECEIVE_PROBES}
    iifname "${GATEWAY_TUNNEL}" ct original zone set ether saddr map @zones
    iifname "${GATEWAY_TUNNEL_ENCRYPTED}" ct original zone set ether saddr map @zones_sealed
    ip daddr ${dnsAddress} udp dport 53 notrack
    udp dport 53 iifname "br*" iifname != "${GATEWAY_BRIDGE}" fib daddr type local notrack
  }

  # DNS questions are not tracked: each comes from another port, so that they would fill the connection table.
  chain raw_output {
    type filter hook output priority raw; policy accept;
    udp sport 53 notrack
  }

  # A refusal or an ICMP error for an outside machine must not go to the overlay that has the same address.
  chain errors_to_outside {
    type route hook output priority mangle; policy accept;
    ct state != related accept
    ct original ip saddr @subnets4 ct original ip daddr @subnets4 ct original ip daddr != ${entryAddress} accept
    ct original ip6 saddr @subnets6 ct original ip6 daddr @subnets6 accept
    ip daddr @subnets4 meta mark set ${OUTSIDE_MARK}
    ip6 daddr @subnets6 meta mark set ${OUTSIDE_MARK}
  }

  # Replies go back through the entry node from which the connection came.
  chain mangle {
    type filter hook prerouting priority mangle; policy accept;
    iifname "${GATEWAY_TUNNEL}" ct state new ct mark set ether saddr map @marks
    iifname "${GATEWAY_TUNNEL_ENCRYPTED}" ct state new ct mark set ether saddr map @marks_sealed
    iifname "${GATEWAY_BRIDGE}" ct direction reply ct mark != 0 meta mark set ct mark
  }

  chain prerouting {
    type nat hook prerouting priority dstnat; policy accept;
    iifname . ip daddr vmap @vips4
    iifname . ip6 daddr vmap @vips6
    iifname "${up}" ip daddr { ${dataPlaneLinkAddress}, ${entryAddress} } meta l4proto . th dport vmap @shared4
    iifname "${up}" ip6 daddr ${dataPlaneLinkAddressV6} meta l4proto . th dport vmap @shared6
    iifname "${up}" ip daddr { ${dataPlaneLinkAddress}, ${entryAddress} } meta l4proto . th dport vmap @ports4
    iifname "${up}" ip6 daddr ${dataPlaneLinkAddressV6} meta l4proto . th dport vmap @ports6
    # As in Docker, a container's default gateway is its host.
    iifname "${GATEWAY_BRIDGE}" ip daddr @gateways4 meta l4proto { tcp, udp, sctp } dnat ip to ${hostLinkAddress}
    iifname "${GATEWAY_BRIDGE}" ip6 daddr @gateways6 meta l4proto { tcp, udp, sctp } dnat ip6 to ${hostLinkAddressV6}
    iifname "${GATEWAY_BRIDGE}" ip saddr @proxies ip daddr . tcp dport vmap @route_ports
    iifname "${GATEWAY_BRIDGE}" ip saddr @proxies dnat ip to ip daddr map @backends
  }

  chain forward {
    type filter hook forward priority filter; policy drop;
    ct direction original ip daddr @draining4
    ct direction reply ip saddr @draining4
    ct direction original ip6 daddr @draining6
    ct direction reply ip6 saddr @draining6
    iifname . oifname @overlays goto within
    # Before the rule for established connections, so that those end when a running copy is closed.
    iifname "${GATEWAY_BRIDGE}" ip saddr vmap @closed4
    iifname "${GATEWAY_BRIDGE}" ip6 saddr vmap @closed6
    # Nothing else enters an overlay, even while its route to the outside is missing.
    oifname . oifname @overlays counter name "${ISOLATED_COUNTER}" drop
    iifname "${GATEWAY_TUNNEL}" jump clear
    oifname "${GATEWAY_TUNNEL}" jump clear
    tcp flags syn tcp option maxseg size set rt mtu
    ct state established,related accept
    # The back end is gone: a reset lets the proxy try another one at once.
    iifname "${GATEWAY_BRIDGE}" ip saddr @proxies ip daddr ${backendSubnet} goto ${REFUSE_CHAIN}
    iifname "${GATEWAY_BRIDGE}" ip saddr . ip daddr . tcp dport @self_calls goto ${REFUSE_CHAIN}
    ct state invalid drop
    ${ACCEPT_PROBES}
    iifname "${GATEWAY_BRIDGE}" ip saddr @proxies ct status dnat accept
    iifname "${up}" ct status dnat accept
    iifname ${TUNNELS} oifname "${GATEWAY_BRIDGE}" accept
    iifname "${GATEWAY_BRIDGE}" oifname "${up}" ip saddr @confined4 counter name "${ISOLATED_COUNTER}" drop
    iifname "${GATEWAY_BRIDGE}" oifname "${up}" ip6 saddr @confined6 counter name "${ISOLATED_COUNTER}" drop
    # Such a task has IPv6 only for the clients of other nodes. A refusal lets it try IPv4 at once.
    meta nfproto ipv6 oifname @without_ipv6 ip6 daddr != ${hostLinkAddressV6} goto ${REFUSE_CHAIN}
    iifname "${GATEWAY_BRIDGE}" oifname "${up}" accept
    counter name "${ISOLATED_COUNTER}" drop
  }

  ${hopLimitChains(up)}

  # Between containers of one network: connections to virtual addresses and their replies, and all packets of closed containers.
  chain within {
    ip saddr vmap @closed4
    ip6 saddr vmap @closed6
    # A connection from before the closing was not tracked, so the closed container may have opened it.
    ct state new tcp flags & syn == 0 ip daddr vmap @closed4
    ct state new tcp flags & syn == 0 ip6 daddr vmap @closed6
    ${noteBalanced()}
  }

  # Packets of tasks on encrypted networks never leave unencrypted, whatever the routes are.
  chain clear {
    ip saddr @sealed4 drop
    ip daddr @sealed4 drop
    ip6 saddr @sealed6 drop
    ip6 daddr @sealed6 drop
  }

  chain input {
    type filter hook input priority filter; policy drop;
    ct state established,related accept
    iifname "lo" accept
    ${ACCEPT_PROBES}
    ${ACCEPT_TRIALS}
    icmp type { echo-request, destination-unreachable } accept
    icmpv6 type { echo-request, nd-neighbor-solicit, nd-neighbor-advert, packet-too-big, destination-unreachable } accept
    iifname "br*" meta l4proto { tcp, udp } th dport 53 accept
    counter name "${ISOLATED_COUNTER}" goto ${REFUSE_CHAIN}
  }

  chain postrouting {
    type nat hook postrouting priority srcnat; policy accept;
    ip saddr . ip daddr @hairpin4 masquerade
    ip6 saddr . ip6 daddr @hairpin6 masquerade
    # A back end on the proxy's node cannot reply across the bridge.
    iifname "${GATEWAY_BRIDGE}" oifname "${GATEWAY_BRIDGE}" ip saddr @proxies masquerade
    iifname "${GATEWAY_BRIDGE}" oifname "${up}" snat ip to ${entryAddress}
    # A masquerade would choose the gateway of an overlay as the source if the outside machine has that address too.
    iifname "${GATEWAY_BRIDGE}" oifname "${up}" snat ip6 to ${dataPlaneLinkAddressV6}
    oifname "${GATEWAY_BRIDGE}" iifname ${entrances} ip saddr @subnets4 goto client_in_overlay
    oifname "${GATEWAY_BRIDGE}" iifname ${entrances} ip6 saddr @subnets6 goto client_in_overlay
    # The addresses of the link to the host are the same on every node, so they are not valid outside.
    oifname ${TUNNELS} ip saddr ${linkSubnet} snat ip to oifname map @own4
    oifname ${TUNNELS} ip6 saddr ${linkSubnetV6} snat ip6 to oifname map @own6
  }

  # An outside client with an address of an overlay (see client-rules.ts).
  chain client_in_overlay {
    ip daddr vmap @clients4
    ip6 daddr vmap @clients6
    goto ${MASQUERADE_CHAIN}
  }

  chain ${MASQUERADE_CHAIN} {
    counter name "${MASQUERADED_COUNTER}" masquerade
  }
}
`
}

function bridgeTable(): string {
  return `table bridge ${DATA_PLANE_TABLE}
delete table bridge ${DATA_PLANE_TABLE}
table bridge ${DATA_PLANE_TABLE} {
  counter ${SPOOFED_COUNTER} { }
  # MAC and IP addresses from which a container's port may send
  set ports4 { type ifname . ether_addr . ipv4_addr; }
  set ports6 { type ifname . ether_addr . ipv6_addr; }
  # chains that check which addresses a port may announce in neighbour discovery
  map ${OWN_TARGETS} { type ifname : verdict; }

  chain prerouting {
    type filter hook prerouting priority -300; policy accept;
    iifname != "${BRIDGE_PORT_PREFIX}*" accept
    ether type ip iifname . ether saddr . ip saddr @ports4 accept
    ether type arp iifname . ether saddr . arp saddr ip @ports4 iifname . arp saddr ether . arp saddr ip @ports4 accept
    ether type ip6 jump ipv6
    counter name "${SPOOFED_COUNTER}" drop
  }

  chain ipv6 {
    icmpv6 type { nd-router-advert, nd-redirect } return
    icmpv6 type nd-neighbor-advert iifname vmap @${OWN_TARGETS}
    icmpv6 type nd-neighbor-advert return
    # duplicate address detection (RFC 4862)
    ip6 saddr :: icmpv6 type nd-neighbor-solicit iifname vmap @${OWN_TARGETS}
    iifname . ether saddr . ip6 saddr @ports6 accept
  }

  chain ${NAMED_OWN_CHAIN} {
    ip6 saddr :: icmpv6 type nd-neighbor-solicit accept
    iifname . ether saddr . ip6 saddr @ports6 accept
  }
}
`
}
