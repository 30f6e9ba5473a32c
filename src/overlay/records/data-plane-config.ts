// Names, numbers and addresses of a node's data plane in the kernel. The code for links and routes, the nftables rules, the name server and
// the network driver all take them from here, so that they agree.

import { encryptedPortOf, sendsEncrypted } from '../../api/networks/cluster-encryption.ts'
import { endpointMac, type OverlayNetwork, type Peer } from '../../api/networks/data-plane.ts'
import { completeRanges, halvesOf, type NodeRanges } from '../../api/networks/node-ranges.ts'
import { CodedError } from '../../lib/errors.ts'
import { blockOf } from '../../lib/ip/address-block.ts'
import { type Cidr, formatAddress, formatCidr, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import type { LocalAttachment } from './desired-state.ts'

/** Settings that stay the same as long as a node's data plane exists, whatever the cluster's state. */
export interface DataPlaneConfig {
  /** Number of this node among the nodes that share the host's network namespace; 0 for the first node. */
  readonly instance: number
  /** Name of the data plane's network namespace in /run/netns. */
  readonly namespace: string
  /** Names of the two ends of a veth: `fab0` in the host's network namespace, `up0` in the data plane's. */
  readonly hostLink: string
  readonly dataPlaneLink: string
  /** Addresses of the veth's two ends. Their prefix lengths are LINK_PREFIX and LINK_PREFIX_V6. */
  readonly hostLinkAddress: string
  readonly dataPlaneLinkAddress: string
  readonly hostLinkAddressV6: string
  readonly dataPlaneLinkAddressV6: string
  /**
   * Second address of the veth's end in the data plane. Connections to published ports are redirected to this address, and containers'
   * outgoing connections come from it. It is a private address (RFC 1918), because common firewall recipes recognise containers by private
   * addresses; the veth's other addresses are link-local.
   */
  readonly entryAddress: string
  /** Subnet of the egress network (EGRESS_NETWORK_ID). Each node has an egress network of its own, so all nodes can use the same subnet. */
  readonly egressSubnet: string
  readonly egressGateway: string
  /** Subnet of the nodes' WireGuard addresses. */
  readonly wireguardSubnet: string
  /** Subnets of the veth, in CIDR notation. */
  readonly linkSubnet: string
  readonly linkSubnetV6: string
  /** The cluster's IPv6 prefix. This field and `backendSubnet` are copied from NodeRanges, which describes them. */
  readonly ipv6Prefix: string
  readonly backendSubnet: string
  /**
   * Address of the containers' name server, the same on every node. Containers without a default route through the data
   * plane use their network's gateway address instead.
   */
  readonly dnsAddress: string
  readonly dataPathPort: number
  /** UDP port of this node's VXLANs over WireGuard. */
  readonly encryptedPort: number
  /** Name of this node's nftables table in the host's namespace. The tables in the data plane's namespace are called DATA_PLANE_TABLE. */
  readonly hostTable: string
}

export const LINK_PREFIX = 30
export const LINK_PREFIX_V6 = 126
export const DATA_PLANE_TABLE = 'swarmctl'
/**
 * Address of the containers' name server. The address exists only in the data plane's namespace. It must never change, because the engine
 * stores it in the settings of containers. The default link subnet is divided into /30 blocks, one for each node's veth to the host; this
 * address is in block number DNS_SLOT, which no veth gets.
 */
export const DNS_ADDRESS = '169.254.77.53'
const DNS_SLOT = 13
const INSTANCE_MAX = 62

/** Name of the engine's network, and of its bridge, that Docker Swarm uses as the containers' gateway. */
export const ENGINE_GATEWAY_BRIDGE = 'docker_gwbridge'
/** Matches the names of Tailscale's links. */
export const TAILSCALE_LINK = /^tailscale\d+$/

/** Bridge of the gateway network, to which containers' default routes lead. */
export const GATEWAY_BRIDGE = 'brg'
/**
 * MAC of GATEWAY_BRIDGE. It is fixed because containers cache it, and must still reach the bridge after the gateway network or the
 * cluster's address ranges have changed.
 */
export const GATEWAY_BRIDGE_MAC = '02:42:64:60:00:01'
/** VXLAN device of the gateway network, through which packets are routed to other nodes. */
export const GATEWAY_TUNNEL = 'vxg'
/** VXLAN device of the gateway network for packets over WireGuard. It has the VNI of GATEWAY_TUNNEL, but another UDP port. */
export const GATEWAY_TUNNEL_ENCRYPTED = 'vxge'
/** The VXLAN that tries the way of the plain ones through WireGuard. Its ends have the nodes' WireGuard addresses. */
export const TRIAL_TUNNEL = 'vxt'
/** No network can have this id, not even one whose id a user has chosen. */
export const TRIAL_VNI = 0
/**
 * Offsets of two subnets within the cluster's IPv6 prefix: that of the gateway network, and that of the veth between the host and the data
 * plane. In both subnets, the last 32 bits of an IPv6 address are the corresponding IPv4 address.
 */
const GATEWAY_V6 = 1n << 64n
const LINK_V6 = 2n << 64n
/** The same for the WireGuard devices. */
const WIREGUARD_V6 = 3n << 64n
/** Link-local address of every bridge. Without one, the kernel sends no neighbour solicitations for packets that it forwards. */
export const BRIDGE_LINK_LOCAL = 'fe80::1'
const LINK_LOCAL_V6 = 'fe80::/64'

export type WithPrefix = Pick<NodeRanges, 'ipv6Prefix'>

export interface DataPlaneConfigOptions {
  readonly instance?: number
  readonly dataPathPort: number
  readonly ranges?: NodeRanges | undefined
  /** Overrides the egress subnet of `ranges` while the engine's egress network still has a previous subnet. */
  readonly egressSubnet?: string | undefined
  /** Overrides the namespace's name. Needed in a lab, where several hosts share /run/netns. */
  readonly namespace?: string
}

/** @throws {CodedError} INSTANCE_OUT_OF_RANGE if the instance number is not in 0 to INSTANCE_MAX */
export function dataPlaneConfig(options: DataPlaneConfigOptions): DataPlaneConfig {
  const instance = options.instance ?? 0
  if (!Number.isInteger(instance) || instance < 0 || instance > INSTANCE_MAX) {
    throw new CodedError('INSTANCE_OUT_OF_RANGE', `instance ${instance} is not in 0 to ${INSTANCE_MAX}`)
  }
  const suffix = instance === 0 ? '' : String(instance)
  const ranges = completeRanges(options.ranges)
  const base = (parseCidr(ranges.linkSubnet)?.base ?? 0n) + 4n * BigInt(instance < DNS_SLOT ? instance : instance + 1)
  const link = (offset: bigint) => formatAddress({ family: 4, value: base + offset })
  const linkV6 = (offset: bigint) => embed(ranges.ipv6Prefix, LINK_V6 + base + offset)
  const egressSubnet = options.egressSubnet ?? halvesOf(ranges).egress
  return {
    instance,
    namespace: options.namespace ?? `swarmctl${suffix}`,
    hostLink: `fab${instance}`,
    dataPlaneLink: 'up0',
    hostLinkAddress: link(1n),
    dataPlaneLinkAddress: link(2n),
    hostLinkAddressV6: linkV6(1n),
    dataPlaneLinkAddressV6: linkV6(2n),
    entryAddress: addressAt(`${ranges.entryAddress}/32`, instance),
    egressSubnet,
    egressGateway: egressGatewayOf(egressSubnet),
    wireguardSubnet: halvesOf(ranges).wireguard,
    linkSubnet: `${link(0n)}/${LINK_PREFIX}`,
    linkSubnetV6: `${linkV6(0n)}/${LINK_PREFIX_V6}`,
    ipv6Prefix: ranges.ipv6Prefix,
    backendSubnet: ranges.backendSubnet,
    dnsAddress: DNS_ADDRESS,
    dataPathPort: options.dataPathPort,
    encryptedPort: encryptedPortOf(options.dataPathPort),
    hostTable: `swarmctl${suffix}`,
  }
}

/** The addresses to which the host redirects published ports. */
export function entryAddresses({ entryAddress, dataPlaneLinkAddressV6 }: DataPlaneConfig): readonly string[] {
  return [entryAddress, dataPlaneLinkAddressV6]
}

export function bridgeName(network: Pick<OverlayNetwork, 'vni' | 'ingress'>): string {
  return network.ingress ? GATEWAY_BRIDGE : `br${network.vni}`
}

export function tunnelName(network: Pick<OverlayNetwork, 'vni' | 'ingress'>): string {
  return network.ingress ? GATEWAY_TUNNEL : `vx${network.vni}`
}

const SHORT_ID_LENGTH = 11
export const BRIDGE_PORT_PREFIX = 'fh'
const CONTAINER_PORT_PREFIX = 'fc'

/** Name of a container's bridge port: the end of the container's veth in the data plane's namespace. */
export function bridgePort(endpointId: string): string {
  return `${BRIDGE_PORT_PREFIX}${endpointId.slice(0, SHORT_ID_LENGTH)}`
}

/** Name of the container's end of its veth, until the engine moves it into the container and renames it. */
export function containerPort(endpointId: string): string {
  return `${CONTAINER_PORT_PREFIX}${endpointId.slice(0, SHORT_ID_LENGTH)}`
}

/** MAC of a network's bridge. It is derived from the gateway's address, so that it is the same on every node. */
export function bridgeMac(network: Pick<OverlayNetwork, 'subnets'>): string {
  return endpointMac(network.subnets.map(({ gateway }) => gateway))
}

/** MAC of a container's attachment on this node: the one that the engine has chosen, or else one derived from its addresses. */
export function attachmentMac({ mac, addresses }: LocalAttachment): string {
  return mac ? mac.toLowerCase() : endpointMac(addresses)
}

const TABLE_BASE = 10_000
/**
 * Number of the routing table for replies that go through the tunnel to the node `nodeNumber`. TABLE_BASE keeps it away
 * from 253 to 255, which the kernel itself uses.
 */
export function routingTable(nodeNumber: number): number {
  return TABLE_BASE + nodeNumber
}

/** Number of the routing table for replies that go over WireGuard (`vxge`) to the node `nodeNumber`. */
export function encryptedRoutingTable(nodeNumber: number): number {
  return 2 * TABLE_BASE + nodeNumber
}

/**
 * A packet mark names the node through whose tunnel a connection has come, so that its replies go back there. It
 * consists of the node's number (16 bits), 0x10000 for a tunnel over WireGuard, and 0x20000 in every mark.
 */
export const MARK_MASK = 0x3ffff
export const PEER_MARK_BIT = 0x20000
/** Marks a packet of the data plane itself that is meant for the outside, although an overlay has its destination address. */
export const OUTSIDE_MARK = 0x200_0000
export function peerMark(nodeNumber: number): number {
  return PEER_MARK_BIT | nodeNumber
}
export function encryptedPeerMark(nodeNumber: number): number {
  return 0x30000 | nodeNumber
}

/**
 * Returns the conntrack zone (a 16-bit number) for connections that arrive through the unencrypted tunnel from node `nodeNumber`.
 * Connections that enter the cluster through different nodes can have the same addresses and ports, and the zones keep them apart.
 * `encryptedPeerZone` returns the zone for the tunnel over WireGuard.
 */
export function peerZone(nodeNumber: number): number {
  return nodeNumber
}
export function encryptedPeerZone(nodeNumber: number): number {
  return 0x2000 | nodeNumber
}

/** A node's address block on the gateway network. */
export interface GatewayBlock {
  readonly subnet: string
  /** Prefix length of `subnet`. */
  readonly prefix: number
  /**
   * The second address of the block. On the gateway bridge (`brg`), it is the default gateway of this node's containers. On the gateway
   * tunnel (`vxg`), it is the source address of packets that this node masquerades.
   */
  readonly address: string
  /** MAC of the node's gateway bridge and gateway tunnel. Other nodes recognise the node's packets by it. */
  readonly mac: string
  readonly addressV6: string
  /**
   * IPv6 address that other nodes use as next hop over WireGuard (`vxge`). They cannot use `addressV6`, since it is routed through `vxg`,
   * and the kernel refuses a next hop on another device.
   */
  readonly encryptedHopV6: string
  readonly subnetV6: string
  /** Prefix length of `subnetV6`. */
  readonly prefixV6: number
}

/** The address block of a node; `undefined` if the network has no IPv4 subnet, or if the subnet ends before the node's block. */
export function gatewayBlock(
  ranges: WithPrefix,
  network: OverlayNetwork,
  nodeNumber: number,
): GatewayBlock | undefined {
  const subnet = network.subnets.map((one) => parseCidr(one.subnet)).find((one): one is Cidr => one?.family === 4)
  const block = subnet && blockOf(subnet, nodeNumber)
  if (!block) return undefined
  const address = formatAddress({ family: 4, value: block.base + 1n })
  const prefixV6 = 96 + block.prefix
  return {
    subnet: formatCidr(block),
    prefix: block.prefix,
    address,
    mac: endpointMac([address]),
    addressV6: gatewayIpv6(ranges, address),
    encryptedHopV6: embed(LINK_LOCAL_V6, parseAddress(address)?.value ?? 0n),
    subnetV6: `${embed(ranges.ipv6Prefix, GATEWAY_V6 + block.base)}/${prefixV6}`,
    prefixV6,
  }
}

/** Path of the data plane's network namespace. */
export function namespacePath({ namespace }: Pick<DataPlaneConfig, 'namespace'>): string {
  return `/run/netns/${namespace}`
}

/** Finds the ingress network. The data plane calls it gateway network, since containers' default routes lead through it. */
export function gatewayNetwork(networks: Iterable<OverlayNetwork>): OverlayNetwork | undefined {
  for (const network of networks) if (network.ingress) return network
  return undefined
}

/** IPv6 address of a container on the gateway or egress network, derived from its IPv4 address. */
export function gatewayIpv6({ ipv6Prefix }: WithPrefix, ipv4: string): string {
  return embed(ipv6Prefix, GATEWAY_V6 + (parseAddress(ipv4)?.value ?? 0n))
}

/** The subnet of all results of `gatewayIpv6`. */
export function gatewaySubnetV6({ ipv6Prefix }: WithPrefix): string {
  return `${embed(ipv6Prefix, GATEWAY_V6)}/96`
}

function embed(prefix: string, value: bigint): string {
  return formatAddress({ family: 6, value: (parseCidr(prefix)?.base ?? 0n) + value })
}

function addressAt(subnet: string, offset: number): string {
  return formatAddress({ family: 4, value: (parseCidr(subnet)?.base ?? 0n) + BigInt(offset) })
}

export function egressGatewayOf(egressSubnet: string): string {
  return addressAt(egressSubnet, 1)
}

/** A node's address on its WireGuard device. */
export function wireguardAddress(wireguardSubnet: string, nodeNumber: number): string {
  return addressAt(wireguardSubnet, nodeNumber)
}

/** A VXLAN sends only in the family of its node's address. So nodes with IPv6 addresses need this second address to encrypt all traffic. */
export function wireguardAddressV6({ ipv6Prefix }: WithPrefix, wireguardIpv4: string): string {
  return embed(ipv6Prefix, WIREGUARD_V6 + (parseAddress(wireguardIpv4)?.value ?? 0n))
}

/** The subnet of all results of `wireguardAddressV6`. */
export function wireguardSubnetV6({ ipv6Prefix }: WithPrefix): string {
  return `${embed(ipv6Prefix, WIREGUARD_V6)}/96`
}

/** Name of one of a node's WireGuard devices: there are two, `a` and `b`, while the node's keys are rotated. */
export function wireguardDevice(config: Pick<DataPlaneConfig, 'instance'>, which: 'a' | 'b'): string {
  return `swc-wg${config.instance}${which}`
}

export function wireguardDevices(config: Pick<DataPlaneConfig, 'instance'>): readonly string[] {
  return [wireguardDevice(config, 'a'), wireguardDevice(config, 'b')]
}

/**
 * Address and UDP port of a peer's VXLAN. When the cluster encrypts all traffic, the plain VXLANs stay and only get another address, so
 * that open connections continue.
 * @param encrypted whether the VXLAN is one of an encrypted network
 */
export function tunnelTarget(
  config: DataPlaneConfig,
  peer: Peer,
  encrypted: boolean,
): { readonly address: string; readonly port: number } {
  if (!encrypted && !sendsEncrypted(peer.encryption)) return { address: peer.address, port: peer.port }
  const address = wireguardAddress(config.wireguardSubnet, peer.number)
  if (encrypted) return { address, port: encryptedPortOf(peer.port) }
  return { address: peer.address.includes(':') ? wireguardAddressV6(config, address) : address, port: peer.port }
}
