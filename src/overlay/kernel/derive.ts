// Derives the kernel entries (links, addresses, neighbours, routes) of one record of the desired state. Other state
// that these entries depend on is passed as DeriveContext.

import type { EncryptionStage } from '../../api/networks/cluster-encryption.ts'
import {
  endpointMac,
  type OverlayEndpoint,
  type OverlayNetwork,
  type OverlayService,
  type Peer,
} from '../../api/networks/data-plane.ts'
import { containsAddress, parseAddress, parseCidr, shortAddress } from '../../lib/ip/cidr.ts'
import {
  attachmentMac,
  BRIDGE_LINK_LOCAL,
  bridgeMac,
  bridgeName,
  bridgePort,
  containerPort,
  type DataPlaneConfig,
  encryptedPeerMark,
  encryptedRoutingTable,
  GATEWAY_BRIDGE,
  GATEWAY_BRIDGE_MAC,
  GATEWAY_TUNNEL,
  GATEWAY_TUNNEL_ENCRYPTED,
  type GatewayBlock,
  gatewayBlock,
  gatewayIpv6,
  LINK_PREFIX,
  LINK_PREFIX_V6,
  MARK_MASK,
  PEER_MARK_BIT,
  peerMark,
  routingTable,
  TRIAL_TUNNEL,
  TRIAL_VNI,
  tunnelName,
  tunnelTarget,
  wireguardAddress,
} from '../records/data-plane-config.ts'
import { EGRESS_NETWORK_ID, type LocalAttachment, type Self } from '../records/desired-state.ts'
import type { Placement } from './container-link.ts'
import { type BridgePort, isIpv6, type KernelEntry, type LinkMake, MAIN_TABLE } from './entry.ts'
import { carriesIpv6, overlayMtu, trialMtu } from './mtu.ts'
import { outsideRoutes, outsideRules, UNMARKED_PRIORITY } from './outside-routes.ts'

/** The settings and cluster-wide facts that are needed, besides a record itself, to derive the record's kernel entries. */
export interface DeriveContext {
  readonly config: DataPlaneConfig
  readonly ipv6: boolean
  readonly self: Self | undefined
  /** Whether a link of the host has `self.address`. False if the node is behind a NAT and that address is the NAT's. */
  readonly hasAddress: boolean
  readonly networks: ReadonlyMap<string, OverlayNetwork>
  readonly peersByNumber: ReadonlyMap<number, Peer>
  readonly gateway: OverlayNetwork | undefined
  /** This node's block of addresses on `gateway`, the cluster's ingress network. */
  readonly block: GatewayBlock | undefined
  /** Smallest MTU that any node reports for its links to other nodes. */
  readonly underlayMtu: number
  readonly encryption: EncryptionStage
  /**
   * Whether any known container is on an encrypted network. If so, the gateway network has a second
   * tunnel, over WireGuard, for published ports and for probes.
   */
  readonly encryptedGateway: boolean
}

const ENCRYPTED_PRIORITY_OFFSET = 10_000
const FAMILIES = [4, 6] as const
/**
 * Properties of the gateway network, for the calculation of the gateway bridge's MTU. The bridge needs an MTU even
 * before the cluster has this network.
 */
const NO_NETWORK = { subnets: [{ subnet: '::/0', gateway: '' }] } as const

/** Entries for the link to the host, the name server's address, the gateway bridge and the tunnels of the gateway network. */
export function deriveBase(around: DeriveContext): readonly KernelEntry[] {
  const { config } = around
  return [
    deviceEntry('lo', 0),
    { kind: 'address', device: 'lo', address: `${config.dnsAddress}/32` },
    deviceEntry(config.dataPlaneLink, 0),
    { kind: 'address', device: config.dataPlaneLink, address: `${config.dataPlaneLinkAddress}/${LINK_PREFIX}` },
    { kind: 'address', device: config.dataPlaneLink, address: `${config.entryAddress}/32` },
    { kind: 'address', device: config.dataPlaneLink, address: `${config.dataPlaneLinkAddressV6}/${LINK_PREFIX_V6}` },
    route(4, MAIN_TABLE, 'default', config.hostLinkAddress, config.dataPlaneLink),
    route(6, MAIN_TABLE, 'default', config.hostLinkAddressV6, config.dataPlaneLink),
    ...FAMILIES.flatMap(outsideRules),
    ...FAMILIES.map((family) => ({
      kind: 'rule' as const,
      family,
      priority: UNMARKED_PRIORITY,
      mark: 0,
      mask: PEER_MARK_BIT,
      table: MAIN_TABLE,
    })),
    ...fitting(gatewayMtu(around), gatewayLinks(around)),
    ...trialLink(around),
  ]
}

/** Has the source address and port of the plain VXLANs, so that firewalls cannot tell its packets from theirs. */
function trialLink(around: DeriveContext): readonly KernelEntry[] {
  const { config, self, encryption, underlayMtu } = around
  if (!self || encryption === 'off') return []
  const address = wireguardAddress(config.wireguardSubnet, self.number)
  const [local, port, mac] = [tunnelSource(self, around), config.dataPathPort, endpointMac([address])]
  return [
    { kind: 'link', device: TRIAL_TUNNEL, make: { kind: 'vxlan', vni: TRIAL_VNI, local, port, proxy: false, mac } },
    deviceEntry(TRIAL_TUNNEL, trialMtu(underlayMtu, self.address)),
    { kind: 'address', device: TRIAL_TUNNEL, address: `${address}/32` },
  ]
}

function trialPath(peer: Peer, around: DeriveContext): readonly KernelEntry[] {
  const { config, self, encryption } = around
  if (!self || encryption === 'off' || peer.number === self.number) return []
  const address = wireguardAddress(config.wireguardSubnet, peer.number)
  const mac = endpointMac([address])
  return [
    tunnelEntry(TRIAL_TUNNEL, mac, { ...peer, encryption: 'sending' }, false, around),
    { kind: 'neighbour', device: TRIAL_TUNNEL, address, mac },
    route(4, MAIN_TABLE, address, address, TRIAL_TUNNEL),
  ]
}

function gatewayLinks(around: DeriveContext): readonly KernelEntry[] {
  const { config, self, gateway, block } = around
  const mtu = gatewayMtu(around)
  const entries: KernelEntry[] = [
    { kind: 'link', device: GATEWAY_BRIDGE, make: { kind: 'bridge', mac: GATEWAY_BRIDGE_MAC } },
    deviceEntry(GATEWAY_BRIDGE, mtu),
    linkLocal(GATEWAY_BRIDGE),
    { kind: 'address', device: GATEWAY_BRIDGE, address: `${config.egressGateway}/${prefixOf(config.egressSubnet)}` },
    {
      kind: 'address',
      device: GATEWAY_BRIDGE,
      address: `${gatewayIpv6(config, config.egressGateway)}/${96 + prefixOf(config.egressSubnet)}`,
    },
  ]
  if (!self || !gateway || !block) return entries
  entries.push(
    { kind: 'address', device: GATEWAY_BRIDGE, address: `${block.address}/${block.prefix}` },
    { kind: 'address', device: GATEWAY_BRIDGE, address: `${block.addressV6}/${block.prefixV6}` },
    ...gatewayTunnel(GATEWAY_TUNNEL, gateway.vni, tunnelSource(self, around), config.dataPathPort, block, mtu),
  )
  if (around.encryptedGateway) {
    const encryptedMtu = gatewayMtu(around, true)
    const local = wireguardAddress(config.wireguardSubnet, self.number)
    entries.push(
      ...gatewayTunnel(GATEWAY_TUNNEL_ENCRYPTED, gateway.vni, local, config.encryptedPort, block, encryptedMtu),
    )
  }
  return entries
}

/**
 * Returns the source address of tunnel packets. The kernel cannot send from an address that the host lacks. In that case the result is the
 * unspecified address, which lets the kernel take the source address from the route.
 */
function tunnelSource({ address }: Self, { hasAddress }: DeriveContext): string {
  if (hasAddress) return shortAddress(address)
  return address.includes(':') ? '::' : '0.0.0.0'
}

function gatewayTunnel(
  device: string,
  vni: number,
  local: string,
  port: number,
  block: GatewayBlock,
  mtu: number,
): readonly KernelEntry[] {
  return [
    { kind: 'link', device, make: { kind: 'vxlan', vni, local, port, proxy: false, mac: block.mac } },
    deviceEntry(device, mtu),
    { kind: 'address', device, address: `${block.address}/32` },
    { kind: 'address', device, address: `${block.addressV6}/128` },
  ]
}

/**
 * Entries for another node: routes to its containers on the gateway network, and routes for replies to
 * connections that entered the cluster through that node.
 */
export function derivePeer(peer: Peer, around: DeriveContext): readonly KernelEntry[] {
  return [...gatewayPaths(peer, around), ...trialPath(peer, around)]
}

function gatewayPaths(peer: Peer, around: DeriveContext): readonly KernelEntry[] {
  const { self, gateway } = around
  const block = gateway && gatewayBlock(around.config, gateway, peer.number)
  if (!self || !around.block || !block || peer.number === self.number) return []
  const paths = [
    {
      device: GATEWAY_TUNNEL,
      encrypted: false,
      hopV6: block.addressV6,
      table: routingTable(peer.number),
      mark: peerMark(peer.number),
      priority: routingTable(peer.number),
    },
    ...(around.encryptedGateway
      ? [
          {
            device: GATEWAY_TUNNEL_ENCRYPTED,
            encrypted: true,
            hopV6: block.encryptedHopV6,
            table: encryptedRoutingTable(peer.number),
            mark: encryptedPeerMark(peer.number),
            priority: ENCRYPTED_PRIORITY_OFFSET + routingTable(peer.number),
          },
        ]
      : []),
  ]
  const entries: KernelEntry[] = paths.flatMap(({ device, encrypted, hopV6, table, mark, priority }): KernelEntry[] => [
    tunnelEntry(device, block.mac, peer, encrypted, around),
    { kind: 'neighbour', device, address: block.address, mac: block.mac },
    { kind: 'neighbour', device, address: hopV6, mac: block.mac },
    route(4, table, 'default', block.address, device),
    route(6, table, 'default', hopV6, device),
    ...FAMILIES.map((family) => ({ kind: 'rule' as const, family, priority, mark, mask: MARK_MASK, table })),
  ])
  entries.push(
    route(4, MAIN_TABLE, block.subnet, block.address, GATEWAY_TUNNEL),
    route(6, MAIN_TABLE, block.subnetV6, block.addressV6, GATEWAY_TUNNEL),
  )
  return fitting(gatewayMtu(around), entries)
}

/** Entries for a network's tunnel and bridge. The bridge has the addresses of the network's gateway. */
export function deriveNetwork(network: OverlayNetwork, around: DeriveContext): readonly KernelEntry[] {
  const { config, self } = around
  if (!self || network.ingress) return []
  const bridge = bridgeName(network)
  const tunnel = tunnelName(network)
  const mtu = networkMtu(network, around)
  const local = network.encrypted ? wireguardAddress(config.wireguardSubnet, self.number) : tunnelSource(self, around)
  const port = network.encrypted ? config.encryptedPort : config.dataPathPort
  return [
    { kind: 'link', device: bridge, make: { kind: 'bridge', mac: bridgeMac(network) } },
    { kind: 'link', device: tunnel, make: { kind: 'vxlan', vni: network.vni, local, port, proxy: true, mac: '' } },
    deviceEntry(bridge, mtu),
    ...fitting(mtu, [linkLocal(bridge)]),
    deviceEntry(tunnel, mtu, bridge, { hairpin: false, isolated: false }),
    ...outsideRoutes(config, network),
    ...network.subnets.flatMap(({ subnet, gateway }): readonly KernelEntry[] =>
      gateway === ''
        ? []
        : [{ kind: 'address', device: bridge, address: `${shortAddress(gateway)}/${prefixOf(subnet)}` }],
    ),
  ]
}

/** Forwarding and neighbour entries for a task on another node. */
export function deriveEndpoint(endpoint: OverlayEndpoint, around: DeriveContext): readonly KernelEntry[] {
  const { self, networks, peersByNumber } = around
  const network = networks.get(endpoint.networkId)
  if (!self || !network || endpoint.nodeNumber === self.number) return []
  if (network.ingress) {
    return endpoint.encrypted ? fitting(gatewayMtu(around), encryptedGatewayRoutes(endpoint, network, around)) : []
  }
  const peer = peersByNumber.get(endpoint.nodeNumber)
  const mac = endpointMac(endpoint.addresses)
  const device = tunnelName(network)
  return [
    ...(peer ? [tunnelEntry(device, mac, peer, network.encrypted, around)] : []),
    { kind: 'bridge-fdb', bridge: bridgeName(network), mac, device },
    ...endpoint.addresses.map(
      (address): KernelEntry => ({ kind: 'neighbour', device, address: shortAddress(address), mac }),
    ),
  ]
}

/**
 * Routes to a task with published ports on an encrypted network. They lead through WireGuard, while the node's
 * other tasks are reached through the unencrypted tunnel.
 */
function encryptedGatewayRoutes(
  endpoint: OverlayEndpoint,
  network: OverlayNetwork,
  around: DeriveContext,
): readonly KernelEntry[] {
  const block = gatewayBlock(around.config, network, endpoint.nodeNumber)
  if (!block || !around.block) return []
  return endpoint.addresses
    .filter((address) => !address.includes(':'))
    .flatMap((address) => [
      route(4, MAIN_TABLE, address, block.address, GATEWAY_TUNNEL_ENCRYPTED),
      route(6, MAIN_TABLE, gatewayIpv6(around.config, address), block.encryptedHopV6, GATEWAY_TUNNEL_ENCRYPTED),
    ])
}

/**
 * Neighbour entries for a service's virtual addresses. They resolve to the gateway's MAC, so that packets to them reach the rules that
 * translate them to a task's address.
 */
export function deriveService(service: OverlayService, around: DeriveContext): readonly KernelEntry[] {
  const network = around.networks.get(service.networkId)
  if (!around.self || !network || network.ingress) return []
  const mac = bridgeMac(network)
  return service.virtualIps.map((address) => ({
    kind: 'neighbour',
    device: tunnelName(network),
    address: shortAddress(address),
    mac,
  }))
}

/** Entries for a container's port on the bridge of its network; empty if the network is unknown. */
export function deriveLocal(local: LocalAttachment, around: DeriveContext): readonly KernelEntry[] {
  const bridge = bridgeOfLocal(local, around)
  if (!bridge) return []
  const device = bridgePort(local.endpointId)
  const onGateway = bridge === GATEWAY_BRIDGE
  const make: LinkMake = { kind: 'container-port', peer: containerPort(local.endpointId) }
  return [
    { kind: 'link', device, make },
    // hairpin: a container may connect to a virtual address that leads back to the container itself
    deviceEntry(device, localMtu(local, around), bridge, { hairpin: !onGateway, isolated: onGateway }),
    { kind: 'bridge-fdb', bridge, mac: attachmentMac(local), device },
  ]
}

export function placementOf(local: LocalAttachment, around: DeriveContext): Placement {
  const { config, networks, block, ipv6 } = around
  const network = networks.get(local.networkId)
  if (network && !network.ingress) {
    const subnets = network.subnets.flatMap(({ subnet }) => parseCidr(subnet) ?? [])
    const addresses = local.addresses.flatMap((text) => {
      const address = parseAddress(text)
      const subnet = address && subnets.find((one) => containsAddress(one, address))
      return subnet ? [`${shortAddress(text)}/${subnet.prefix}`] : []
    })
    return { addresses, gateways: [] }
  }
  const [gateway, prefix] = network
    ? [block?.address, block?.prefix]
    : [config.egressGateway, prefixOf(config.egressSubnet)]
  if (gateway === undefined || prefix === undefined) return { addresses: [], gateways: [] }
  const addresses = local.addresses.filter((address) => !address.includes(':'))
  const hasIpv6 = ipv6 && carriesIpv6(gatewayMtu(around))
  const v6 = hasIpv6 ? addresses.map((address) => `${gatewayIpv6(config, address)}/${96 + prefix}`) : []
  return {
    addresses: [...addresses.map((address) => `${address}/${prefix}`), ...v6],
    gateways: [gateway, ...v6.slice(0, 1).map(() => gatewayIpv6(config, gateway))],
  }
}

/** The name of the bridge to which a container's link belongs; `undefined` if the container's network is unknown. */
export function bridgeOfLocal(
  { networkId }: Pick<LocalAttachment, 'networkId'>,
  { networks, self }: Pick<DeriveContext, 'networks' | 'self'>,
): string | undefined {
  if (networkId === EGRESS_NETWORK_ID) return GATEWAY_BRIDGE
  const network = networks.get(networkId)
  return network && self && bridgeName(network)
}

export function localMtu({ networkId }: Pick<LocalAttachment, 'networkId'>, around: DeriveContext): number {
  const network = around.networks.get(networkId)
  return network && !network.ingress ? networkMtu(network, around) : gatewayMtu(around)
}

function networkMtu(network: OverlayNetwork, around: DeriveContext): number {
  return overlayMtu(network, around.underlayMtu, around.self?.address ?? '', around.encryption)
}

function gatewayMtu(around: DeriveContext, encrypted = false): number {
  // the gateway network carries IPv6, even if its subnets in the cluster's records are IPv4 only
  const network = { ...NO_NETWORK, encrypted, mtu: around.gateway?.mtu ?? 0 }
  return overlayMtu(network, around.underlayMtu, around.self?.address ?? '', around.encryption)
}

/** Drops IPv6 entries if the MTU is too small for IPv6. The kernel would refuse them, and `ip` would skip the rest of its batch. */
function fitting(mtu: number, entries: readonly KernelEntry[]): readonly KernelEntry[] {
  return carriesIpv6(mtu) ? entries : entries.filter((entry) => !isIpv6(entry))
}

function linkLocal(device: string): KernelEntry {
  return { kind: 'address', device, address: `${BRIDGE_LINK_LOCAL}/64` }
}

function deviceEntry(device: string, mtu: number, master = '', port?: BridgePort): KernelEntry {
  return { kind: 'device', device, mtu, master, port, up: true }
}

function route(family: 4 | 6, table: number, destination: string, via: string, device: string): KernelEntry {
  return { kind: 'route', family, table, destination, via, device }
}

function tunnelEntry(
  device: string,
  mac: string,
  peer: Peer,
  encrypted: boolean,
  { config, self }: DeriveContext,
): KernelEntry {
  const target = tunnelTarget(config, peer, encrypted)
  const own = encrypted ? config.encryptedPort : config.dataPathPort
  const port = target.port === own ? 0 : target.port
  // Another node on the same host has the same address as this node. The kernel would pass tunnel packets for this
  // address directly to the other node's tunnel, with a route that is valid only in this node's namespace. So the
  // packets go to another address, which the host's rules translate.
  const beside = peer.address === self?.address
  const address = beside ? besideAddress(config, target.address) : target.address
  return { kind: 'tunnel-fdb', device, mac, target: shortAddress(address), port }
}

/**
 * Tunnel packets to another node on the same host go to this address, which the host's rules translate. An IPv6 address
 * stays unchanged, since its translation would leave a wrong UDP checksum. So over IPv6, such nodes reach each other's
 * containers on overlays, but not on the gateway network.
 */
function besideAddress({ dataPlaneLinkAddress }: DataPlaneConfig, address: string): string {
  return address.includes(':') ? address : dataPlaneLinkAddress
}

function prefixOf(subnet: string): number {
  return parseCidr(subnet)?.prefix ?? 0
}
