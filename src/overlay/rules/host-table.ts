// The fixed part of the nftables table in the host's namespace. It redirects published ports to the data plane's namespace, accepts tunnel
// packets from other nodes only, and lets containers reach the outside but not the host's protected ports and networks.

import { type DataPlaneConfig, ENGINE_GATEWAY_BRIDGE, wireguardSubnetV6 } from '../records/data-plane-config.ts'
import { elementFragment, type Fragment, type SetElement } from './fragment.ts'
import { BEFORE_CONNTRACK, TRACK_TUNNEL, tunnelTrackingChains, tunnelVerdict } from './tunnel-tracking.ts'

/** Counter for connections that are masqueraded because the client has an address of a cluster network. */
export const HOST_MASQUERADED_COUNTER = 'masqueraded'
/** Counter for dropped packets to protected ports and networks. */
export const GUARDED_COUNTER = 'guarded'
/**
 * A set with one serial number, which changes with each change of the table. It distinguishes the table from an older copy in a saved
 * ruleset. Its name in the kernel keeps an older word.
 */
export const SERIAL_SET = 'stamp'

/**
 * Pattern for the WireGuard devices of all nodes on this host. The rules below also allow `lo`, through which these
 * nodes reach each other.
 */
const WIREGUARD_DEVICES = 'swc-wg*'

export function hostTable(config: DataPlaneConfig): string {
  const {
    hostTable: name,
    hostLink: link,
    linkSubnet,
    linkSubnetV6,
    dataPlaneLinkAddress,
    dataPlaneLinkAddressV6,
  } = config
  const { entryAddress } = config
  const published = `meta l4proto . th dport @ports fib daddr type local`
  // The next two expressions match ports that are published on certain addresses only. For these, the prerouting chain leaves out
  // 127.0.0.0/8: from other machines such packets are invalid, and the kernel drops them only if their destination is unchanged.
  const publishedAt4 = 'ip daddr . meta l4proto . th dport @ports_at4'
  const publishedAt6 = 'ip6 daddr . meta l4proto . th dport @ports_at6'
  return `table inet ${name}
delete table inet ${name}
table inet ${name} {
  counter ${HOST_MASQUERADED_COUNTER} { }
  counter ${GUARDED_COUNTER} { }
  set ${SERIAL_SET} { type mark; }
  # published ports that this node serves on all addresses
  set ports { type inet_proto . inet_service; }
  # published ports that it serves on some of its addresses
  set ports_at4 { type ipv4_addr . inet_proto . inet_service; }
  set ports_at6 { type ipv6_addr . inet_proto . inet_service; }
  set nodes4 { type ipv4_addr; }
  set nodes6 { type ipv6_addr; }
  # UDP ports of the nodes' VXLANs
  set tunnels { type inet_service; }
  # the same for VXLANs over WireGuard
  set tunnels_sealed { type inet_service; }
  # the one of them that programs of this host may use, because this node encrypts nothing
  set tunnels_unused { type inet_service; }
  # UDP ports that accept no packet in clear, because the cluster encrypts all traffic
  set encrypted_only { type inet_service; }
  # ports that containers may not reach on any node
  set control { type inet_proto . inet_service; }
  # UDP ports that they may not reach at any address, because this node does not know all nodes
  set control_anywhere { type inet_service; }
  # bridges of the engine's other networks
  set engine_bridges { type ifname; }
  # the address of docker_gwbridge, by the host's address on the link
  map gateway_bridge { type ipv4_addr : ipv4_addr; }
  # WireGuard addresses of the nodes, if this host has Tailscale
  set renamed_sources { type ipv4_addr; flags interval; }
  set renamed_ports { type inet_service; }
  set subnets4 { type ipv4_addr; flags interval; }
  set subnets6 { type ipv6_addr; flags interval; }

  chain raw {
    type filter hook prerouting priority ${BEFORE_CONNTRACK}; policy accept;
    udp dport ${config.dataPathPort} iifname "${WIREGUARD_DEVICES}" ${tunnelVerdict('wireguard_in')}
    udp dport @encrypted_only iifname != "lo" fib daddr type local counter name "${GUARDED_COUNTER}" drop
    udp dport ${config.dataPathPort} iifname != "${link}" ip saddr @nodes4 ${tunnelVerdict('in')}
    udp dport ${config.dataPathPort} iifname != "${link}" ip6 saddr @nodes6 ${tunnelVerdict('in')}
    udp dport ${config.dataPathPort} fib daddr type local counter name "${GUARDED_COUNTER}" drop
    udp dport ${config.encryptedPort} iifname != "lo" iifname != "${WIREGUARD_DEVICES}" fib daddr type local counter name "${GUARDED_COUNTER}" drop
    iifname "${link}" ip daddr 127.0.0.0/8 drop
    iifname != { "lo", "${link}" } ip daddr { ${linkSubnet}, ${entryAddress} } drop
    iifname != { "lo", "${link}" } ip6 daddr ${linkSubnetV6} drop
    udp dport ${config.encryptedPort} iifname "${WIREGUARD_DEVICES}" ${TRACK_TUNNEL}
  }

  # A VXLAN takes any datagram at its port for a frame of an overlay, so no program may send to that of an encrypted one.
  chain program_to_tunnel {
    oifname "lo" udp dport @tunnels_unused return
    oifname "lo" counter name "${GUARDED_COUNTER}" drop
    oifname "${WIREGUARD_DEVICES}" counter name "${GUARDED_COUNTER}" drop
    oifname "${link}" ip daddr ${dataPlaneLinkAddress} counter name "${GUARDED_COUNTER}" drop
    ip daddr @nodes4 counter name "${GUARDED_COUNTER}" drop
    ip6 daddr @nodes6 counter name "${GUARDED_COUNTER}" drop
    udp dport @control_anywhere counter name "${GUARDED_COUNTER}" drop
  }

  chain raw_output {
    type filter hook output priority ${BEFORE_CONNTRACK}; policy accept;
    # A shortcut for the most common tunnel packets, to which the rules below would give the same verdict.
    udp dport ${config.dataPathPort} udp dport != @tunnels_sealed ip daddr != ${dataPlaneLinkAddress} ip daddr @nodes4 oifname != "${WIREGUARD_DEVICES}" ${tunnelVerdict('out')}
    # Only packets from a program's socket in this namespace have a user, so those of our tunnels have none. Those of the host's own
    # VXLANs do, and may use the port of unencrypted overlays.
    udp dport @tunnels_sealed meta skuid >= 0 jump program_to_tunnel
    # only tunnel packets: the host may have other peers at such addresses
    oifname != "lo" oifname != "${WIREGUARD_DEVICES}" ip daddr ${config.wireguardSubnet} udp dport @tunnels_sealed drop
    oifname != "lo" oifname != "${WIREGUARD_DEVICES}" ip6 daddr ${wireguardSubnetV6(config)} drop
    # tunnels to other nodes on this host (besideAddress in derive.ts): translation would leave a wrong checksum, so it is omitted
    ip daddr ${dataPlaneLinkAddress} udp dport @tunnels udp checksum set 0
    ip daddr ${dataPlaneLinkAddress} udp dport @tunnels_sealed udp checksum set 0
    udp dport @tunnels oifname "${WIREGUARD_DEVICES}" ${tunnelVerdict('wireguard_out')}
    udp dport @tunnels ip daddr @nodes4 ${tunnelVerdict('out')}
    udp dport @tunnels ip6 daddr @nodes6 ${tunnelVerdict('out')}
    oifname "${WIREGUARD_DEVICES}" udp dport @tunnels_sealed ${TRACK_TUNNEL}
  }

${tunnelTrackingChains(config, WIREGUARD_DEVICES)}
  # This chain and the output chain come before those of the engine, which forwards a host-mode port before its container is ready.
  chain prerouting {
    type nat hook prerouting priority dstnat - 1; policy accept;
    ${published} dnat ip to ${entryAddress}
    ${published} dnat ip6 to ${dataPlaneLinkAddressV6}
    ip daddr != 127.0.0.0/8 ${publishedAt4} dnat ip to ${entryAddress}
    ${publishedAt6} dnat ip6 to ${dataPlaneLinkAddressV6}
  }

  # Programs may listen on docker_gwbridge only. Published ports, also those of the engine, come first. UDP stays at the link's address,
  # because a program that listens on all addresses answers from there.
  chain to_gateway_bridge {
    type nat hook prerouting priority dstnat + 10; policy accept;
    iifname "${link}" meta l4proto tcp dnat ip to ip daddr map @gateway_bridge
  }

  chain output {
    type nat hook output priority -101; policy accept;
    ip daddr ${dataPlaneLinkAddress} udp dport @tunnels dnat ip to 127.0.0.1
    ip daddr ${dataPlaneLinkAddress} udp dport @tunnels_sealed dnat ip to 127.0.0.1
    ${published} dnat ip to ${entryAddress}
    ip6 daddr != ::1 ${published} dnat ip6 to ${dataPlaneLinkAddressV6}
    ${publishedAt4} dnat ip to ${entryAddress}
    ${publishedAt6} dnat ip6 to ${dataPlaneLinkAddressV6}
  }

  chain input {
    type filter hook input priority mangle; policy accept;
    # Tailscale's later chain drops input from 100.64.0.0/10 on other links than its own. No rule can overrule that, but VXLAN ignores a
    # packet's source.
    udp dport ${config.encryptedPort} ip saddr @renamed_sources ip saddr set ${dataPlaneLinkAddress}
    iifname "${WIREGUARD_DEVICES}" udp dport @renamed_ports ip saddr set ${dataPlaneLinkAddress}
    # IPv6 cannot route packets from ::1 to another device: refuse them, so that clients try 127.0.0.1
    iifname "lo" ip6 daddr ::1 meta l4proto tcp meta l4proto . th dport @ports reject with tcp reset
    # The chain raw guards the host's own addresses, but a VXLAN also receives broadcasts and multicasts.
    udp dport @tunnels_sealed udp dport != @tunnels_unused fib daddr type != local counter name "${GUARDED_COUNTER}" drop
    iifname != "${link}" accept
    ct state established,related accept
    meta l4proto . th dport @control counter name "${GUARDED_COUNTER}" drop
  }

  chain forward {
    type filter hook forward priority filter; policy accept;
    ct state established,related accept
    # Other nodes trust what comes through WireGuard, and the host's address would hide a container, also one on the engine's networks.
    oifname "${WIREGUARD_DEVICES}" counter name "${GUARDED_COUNTER}" drop
    iifname != "${link}" accept
    ip daddr @nodes4 meta l4proto . th dport @control counter name "${GUARDED_COUNTER}" drop
    ip6 daddr @nodes6 meta l4proto . th dport @control counter name "${GUARDED_COUNTER}" drop
    udp dport @control_anywhere counter name "${GUARDED_COUNTER}" drop
    ct status dnat accept
    # containers on the engine's own networks
    oifname "docker0" counter name "${GUARDED_COUNTER}" drop
    oifname "${ENGINE_GATEWAY_BRIDGE}" counter name "${GUARDED_COUNTER}" drop
    oifname @engine_bridges counter name "${GUARDED_COUNTER}" drop
  }

  chain postrouting {
    type nat hook postrouting priority srcnat; policy accept;
    oifname "${link}" ip saddr 127.0.0.0/8 masquerade
    oifname "${link}" ip saddr @subnets4 counter name "${HOST_MASQUERADED_COUNTER}" masquerade
    oifname "${link}" ip6 saddr @subnets6 counter name "${HOST_MASQUERADED_COUNTER}" masquerade
    iifname "${link}" masquerade
  }
}
`
}

/**
 * Number of rules in each chain.
 * @param text a table in nft's syntax
 */
export function rulesByChain(text: string): ReadonlyMap<string, number> {
  return new Map(
    [...text.matchAll(/^\s+chain (\S+) \{\n([\s\S]*?)^\s+\}$/gm)].map(([, name = '', body = '']) => [
      name,
      body.split('\n').filter((line) => /^\s+[^\s#]/.test(line) && !/^\s+type \S+ hook /.test(line)).length,
    ]),
  )
}

/**
 * Finds chains with missing or added rules, and sets with missing elements in the host's table. It compares only numbers of rules and elements, since
 * nft prints rules in another form than they were written. RuleKeeper finds other changes by comparing listings.
 * @param listing output of `nft list table`
 * @param rules expected number of rules by chain
 * @param elements expected number of elements by set
 * @returns names of the chains and sets that differ, for log messages
 */
export function hostTableDamage(
  listing: string,
  rules: ReadonlyMap<string, number>,
  elements: ReadonlyMap<string, number>,
): readonly string[] {
  const there = rulesByChain(listing)
  const sets = elementsBySet(listing)
  return [
    ...[...rules].flatMap(([name, count]) => (there.get(name) !== count ? [`chain ${name}`] : [])),
    ...[...elements].flatMap(([name, count]) => ((sets.get(name) ?? 0) < count ? [`set ${name}`] : [])),
  ]
}

/**
 * Lines of an nft script that replace the serial. The script fails if the kernel's table is not the one with the serial `former`.
 * @param former `undefined`: the script creates the table
 */
export function serialLines({ hostTable: table }: DataPlaneConfig, former: number | undefined, serial: number): string {
  const line = (verb: string, value: number): string => `${verb} element inet ${table} ${SERIAL_SET} { ${value} }\n`
  return `${former === undefined ? '' : line('delete', former)}${line('add', serial)}`
}

/** Whether the listed table has this serial and no other. */
export function hasSerial(listing: string, serial: number): boolean {
  return Number(new RegExp(`set ${SERIAL_SET} \\{[^}]*elements = \\{([^}]*)\\}`).exec(listing)?.[1]) === serial
}

/** Number of elements in each set of a listed table. */
export function elementsBySet(listing: string): ReadonlyMap<string, number> {
  return new Map(
    [...listing.matchAll(/^\s+(?:set|map) (\S+) \{\n([\s\S]*?)^\s\}$/gm)].map(([, name = '', body = '']) => {
      const list = /elements = \{([^}]*)\}/.exec(body)?.[1] ?? ''
      return [name, list.trim() === '' ? 0 : list.split(',').length]
    }),
  )
}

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

/** Creates the set elements that depend on other links of the host: the engine's bridges, and Tailscale. */
export function hostLinksFragment(config: DataPlaneConfig, links: HostLinks): Fragment {
  const { engineBridges, gatewayBridgeAddress, hasTailscale, lacksIpv6 } = links
  const element = (set: string, key: string, value = ''): SetElement => ({ table: 'host', set, key, value })
  return elementFragment([
    ...engineBridges.map((name) => element('engine_bridges', `"${name}"`)),
    ...(gatewayBridgeAddress === '' ? [] : [element('gateway_bridge', config.hostLinkAddress, gatewayBridgeAddress)]),
    ...(hasTailscale ? [element('renamed_sources', config.wireguardSubnet)] : []),
    ...(hasTailscale ? [element('renamed_ports', String(config.dataPathPort))] : []),
    ...(lacksIpv6 ? [{ ...element('without_ipv6', `"${config.dataPlaneLink}"`), table: 'dataPlane' as const }] : []),
  ])
}
