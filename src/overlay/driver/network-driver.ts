// Docker's protocol for remote network drivers (libnetwork's docs/remote.md). The engine calls these methods
// when it creates and removes networks and containers. It may repeat a call. After a crash, the second call of
// a pair may never come, such as Leave after Join.

import { endpointMac, type Ipv6Support } from '../../api/networks/data-plane.ts'
import { completeRanges, DEFAULT_NODE_RANGES } from '../../api/networks/node-ranges.ts'
import { CodedError } from '../../lib/errors.ts'
import { parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { carriesIpv6 } from '../kernel/mtu.ts'
import {
  containerPort,
  DNS_ADDRESS,
  egressGatewayOf,
  gatewayBlock,
  gatewayIpv6,
  gatewayNetwork,
} from '../records/data-plane-config.ts'
import { type DesiredState, EGRESS_NETWORK_ID, type LocalAttachment } from '../records/desired-state.ts'
import { ENDPOINT_SIBLINGS_KEY, NETWORK_ID_KEY, optionsOfLocal, siblingsOf } from '../records/driver-options.ts'
import type { ContainerSetup } from './container-setup.ts'
import type { EngineNetwork, EngineState } from './engine-state.ts'
import { isLinkName, LINK_NAME_KEY } from './link-name.ts'

/** What the drivers need from the data plane. */
export interface DriverHost {
  readonly engine: EngineState
  /** Asks the Docker Engine for the networks that are missing in `engine`. */
  readonly recall?: () => Promise<void>
  readonly state: () => DesiredState
  /**
   * Resolves when the kernel has the network.
   * @throws {CodedError} NETWORK_UNKNOWN after a timeout
   */
  readonly network: (networkId: string) => Promise<void>
  /** Creates the container's link. The engine then moves one end of the link from the host's namespace into the container. */
  readonly attach: (local: LocalAttachment) => Promise<unknown>
  readonly detach: (endpointId: string) => Promise<void>
  readonly containerSetup: Pick<ContainerSetup, 'joined' | 'placed' | 'left'>
  /** This machine's current IPv6 support. */
  readonly ipv6: () => Ipv6Support | undefined
}

export type Answer = Readonly<Record<string, unknown>>
export type Method = (request: Answer, signal: AbortSignal) => Promise<Answer> | Answer

const GENERIC_OPTIONS = 'com.docker.network.generic'
/** libnetwork's type of a route through a gateway. */
const NEXT_HOP = 0

export function networkDriverMethods(host: DriverHost): Readonly<Record<string, Method>> {
  const nothing = (): Answer => ({})
  const siblings = new Siblings()
  return {
    'NetworkDriver.GetCapabilities': () => ({ Scope: 'local', ConnectivityScope: 'local' }),
    'NetworkDriver.CreateNetwork': (request) => createNetwork(host, request),
    'NetworkDriver.DeleteNetwork': (request) => deleteNetwork(host, request),
    'NetworkDriver.CreateEndpoint': (request) => createEndpoint(host, request),
    'NetworkDriver.EndpointOperInfo': (request) => describeEndpoint(host, request),
    'NetworkDriver.DeleteEndpoint': (request) => deleteEndpoint(host, request),
    'NetworkDriver.Join': (request) => join(host, siblings, request),
    'NetworkDriver.Leave': (request) => leave(host, siblings, request),
    'NetworkDriver.DiscoverNew': nothing,
    'NetworkDriver.DiscoverDelete': nothing,
    'NetworkDriver.AllocateNetwork': nothing,
    'NetworkDriver.FreeNetwork': nothing,
    'NetworkDriver.ProgramExternalConnectivity': nothing,
    'NetworkDriver.RevokeExternalConnectivity': nothing,
  }
}

async function createNetwork(host: DriverHost, request: Answer): Promise<Answer> {
  const networkId = text(record(record(request.Options)[GENERIC_OPTIONS])[NETWORK_ID_KEY])
  if (!networkId) {
    throw new CodedError(
      'NOT_A_CLUSTER_NETWORK',
      'this driver is for the networks of the cluster: create them with "swarmctl network create" or "docker network create --driver overlay"',
    )
  }
  const id = idOf(request.NetworkID)
  const data = [...list(request.IPv4Data), ...list(request.IPv6Data)]
  const subnets = data.map((one) => text(record(one).Pool)).filter((pool) => parseCidr(pool) !== undefined)
  host.engine.networks.set(id, { id, networkId, subnets })
  await host.engine.save()
  return {}
}

async function deleteNetwork(host: DriverHost, request: Answer): Promise<Answer> {
  const id = idOf(request.NetworkID)
  for (const { local } of [...host.engine.endpoints.values()]) {
    if (local.engineNetworkId === id) await forget(host, local.endpointId)
  }
  host.engine.networks.delete(id)
  await host.engine.save()
  return {}
}

async function createEndpoint(host: DriverHost, request: Answer): Promise<Answer> {
  if (!host.engine.networks.has(idOf(request.NetworkID))) await host.recall?.()
  const { network, gateway } = networkOf(host, request)
  const endpointId = idOf(request.EndpointID)
  const given = record(request.Interface)
  const addresses = [given.Address, given.AddressIPv6]
    .map((address) => text(address).split('/')[0] ?? '')
    .filter((address) => parseAddress(address) !== undefined)
  if (addresses.length === 0) throw new CodedError('NO_ADDRESS', 'the end point has no address')
  const linkName = text(record(request.Options)[LINK_NAME_KEY])
  if (linkName !== '' && !isLinkName(linkName)) {
    throw new CodedError(
      'INVALID_REQUEST',
      `${LINK_NAME_KEY} must have 1 to 15 letters, digits or characters of "_.@-"`,
    )
  }
  const requestedMac = text(given.MacAddress)
  const mac = requestedMac || endpointMac(addresses)
  // after a crash of the engine, a stale end point may still have the address
  for (const { local } of [...host.engine.endpoints.values()]) {
    const stale = local.networkId === network.networkId && local.addresses[0] === addresses[0]
    if (stale && local.endpointId !== endpointId) await forget(host, local.endpointId)
  }
  const { ports, ...options } = optionsOfLocal(record(request.Options))
  const local: LocalAttachment = {
    endpointId,
    engineNetworkId: network.id,
    networkId: network.networkId,
    mac,
    addresses,
    ...options,
    ...(gateway && ports && { ports }),
  }
  const siblings = siblingsOf(record(request.Options)[ENDPOINT_SIBLINGS_KEY])
  const { ipv6Prefix } = completeRanges(host.state().self?.ranges)
  const hasIpv6 = gateway !== undefined && needsIpv6(host.ipv6(), host.state(), network.networkId)
  host.engine.endpoints.set(endpointId, {
    local,
    joined: false,
    ...(siblings > 1 && { siblings }),
    ...(linkName !== '' && { linkName }),
    ...(gateway && { ipv6Prefix }),
    ...(hasIpv6 && { isIpv6Settled: true }),
  })
  await host.engine.save()
  const ipv6 =
    hasIpv6 && !given.AddressIPv6
      ? { AddressIPv6: `${gatewayIpv6({ ipv6Prefix }, addresses[0] ?? '')}/${gateway.prefixV6}` }
      : {}
  // the engine refuses answers that repeat values from its request
  return { Interface: { ...(!requestedMac && { MacAddress: mac }), ...ipv6 } }
}

/**
 * Whether a container's attachment to this network needs an IPv6 address from the driver. On the egress and ingress networks it does if
 * this machine has a global IPv6 address. On the ingress network it also does if another node has one, since that node may forward IPv6
 * clients. A needless address would delay the container's start, since engines before 25 run two processes to add it.
 */
export function needsIpv6(own: Ipv6Support | undefined, { networks, peers }: DesiredState, networkId: string): boolean {
  if (!carriesIpv6(gatewayNetwork(networks.values())?.mtu ?? 0)) return false
  const isIngress = networks.get(networkId)?.ingress === true
  if (own === 'disabled' || (!isIngress && networkId !== EGRESS_NETWORK_ID)) return false
  return own === 'address' || (isIngress && [...peers.values()].some(({ ipv6 }) => ipv6 === 'address'))
}

/** The engine calls this after each Join, once it has moved the link into the container. */
async function describeEndpoint(host: DriverHost, request: Answer): Promise<Answer> {
  const known = host.engine.endpoints.get(text(request.EndpointID))
  if (known?.joined) await host.containerSetup.placed(known.local)
  return { Value: {} }
}

async function deleteEndpoint(host: DriverHost, request: Answer): Promise<Answer> {
  await forget(host, idOf(request.EndpointID))
  await host.engine.save()
  return {}
}

/**
 * Creates the links of a container that joins several networks. The engine calls Join for one network after
 * another. Each Join except the last one answers before its link exists, so that links are created while the
 * engine continues. The last Join waits for all links and reports the first error.
 */
class Siblings {
  /** Links that are being created, by the container's sandbox. Each promise resolves with the error, or with `undefined`. */
  readonly #underWay = new Map<string, Promise<unknown>[]>()

  add(sandbox: string, link: Promise<unknown>): void {
    const outcome = link.then(
      () => undefined,
      (error: unknown) => error,
    )
    this.#underWay.set(sandbox, [...(this.#underWay.get(sandbox) ?? []), outcome])
  }

  /**
   * Waits for all links of a container.
   * @throws the first error
   */
  async all(sandbox: string): Promise<void> {
    const outcomes = await Promise.all(this.#underWay.get(sandbox) ?? [])
    this.#underWay.delete(sandbox)
    for (const error of outcomes) if (error !== undefined) throw error
  }

  forget(sandbox: string): void {
    this.#underWay.delete(sandbox)
  }
}

async function join(host: DriverHost, siblings: Siblings, request: Answer): Promise<Answer> {
  const { network } = networkOf(host, request)
  const endpointId = idOf(request.EndpointID)
  const known = host.engine.endpoints.get(endpointId)
  if (!known) throw new CodedError('NO_END_POINT', `unknown end point ${endpointId}`)
  await host.network(network.networkId)
  const sandbox = text(request.SandboxKey)
  const local: LocalAttachment = { ...known.local, sandbox }
  host.engine.endpoints.set(endpointId, { ...known, local, joined: true })
  const link = host.attach(local)
  const isLast = joinedTo(host.engine, sandbox) >= (known.siblings ?? 1)
  if (isLast) await Promise.all([link, siblings.all(sandbox), host.engine.save()])
  else {
    siblings.add(sandbox, link)
    await host.engine.save()
  }
  const DstPrefix = await host.containerSetup.joined(local, known.linkName)
  const { gateway } = networkOf(host, request)
  // Derive the IPv6 gateway from the prefix in which the container got its address, even if the cluster's prefix has changed since.
  const { ipv6Prefix = DEFAULT_NODE_RANGES.ipv6Prefix } = known
  const InterfaceName = { SrcName: containerPort(endpointId), DstPrefix }
  if (!gateway) return { InterfaceName, DisableGatewayService: true }
  if (local.others === 'gateway') {
    // Another network has the default route. If this one offered a gateway too, the engine would choose between them by network name. So
    // this link gets only a route to the name server.
    const StaticRoutes = [{ Destination: `${DNS_ADDRESS}/32`, RouteType: NEXT_HOP, NextHop: gateway.address }]
    return { InterfaceName, DisableGatewayService: true, StaticRoutes }
  }
  const ipv6 = known.isIpv6Settled && { GatewayIPv6: gatewayIpv6({ ipv6Prefix }, gateway.address) }
  return { InterfaceName, Gateway: gateway.address, ...ipv6 }
}

function joinedTo(engine: EngineState, sandbox: string): number {
  return [...engine.endpoints.values()].filter(({ local, joined }) => joined && local.sandbox === sandbox).length
}

async function leave(host: DriverHost, siblings: Siblings, request: Answer): Promise<Answer> {
  const endpointId = idOf(request.EndpointID)
  const known = host.engine.endpoints.get(endpointId)
  siblings.forget(known?.local.sandbox ?? '')
  if (known) host.engine.endpoints.set(endpointId, { ...known, joined: false })
  await Promise.all([host.detach(endpointId), known && host.containerSetup.left(known.local), host.engine.save()])
  return {}
}

async function forget(host: DriverHost, endpointId: string): Promise<void> {
  const known = host.engine.endpoints.get(endpointId)
  host.engine.endpoints.delete(endpointId)
  if (known?.joined) await Promise.all([host.detach(endpointId), host.containerSetup.left(known.local)])
}

export interface GatewayOf {
  readonly address: string
  /** Prefix length of the containers' IPv6 addresses. */
  readonly prefixV6: number
}

function networkOf(host: DriverHost, request: Answer) {
  const id = idOf(request.NetworkID)
  const network = host.engine.networks.get(id)
  if (!network) throw new CodedError('NO_NETWORK', `unknown network ${id}`)
  return { network, gateway: gatewayOf(host.state(), network) }
}

/** Returns the containers' default gateway on the egress or ingress network; `undefined` for other networks, which offer none. */
export function gatewayOf(
  state: DesiredState,
  { networkId, subnets: [subnet = ''] }: EngineNetwork,
): GatewayOf | undefined {
  if (networkId === EGRESS_NETWORK_ID) {
    const prefixV6 = 96 + (parseCidr(subnet)?.prefix ?? 0)
    return { address: egressGatewayOf(subnet), prefixV6 }
  }
  const network = state.networks.get(networkId)
  const { self } = state
  return network?.ingress && self ? gatewayBlock(completeRanges(self.ranges), network, self.number) : undefined
}

const ENGINE_ID = /^[0-9a-f]{12,64}$/

/** Returns an id from the engine's request. It must be hexadecimal, since it becomes part of a link's name. */
function idOf(value: unknown): string {
  if (typeof value === 'string' && ENGINE_ID.test(value)) return value
  throw new CodedError('INVALID_REQUEST', 'the id is not hexadecimal')
}

export function record(value: unknown): Answer {
  return typeof value === 'object' && value !== null ? (value as Answer) : {}
}

export function text(value: unknown): string {
  return typeof value === 'string' ? value : ''
}

function list(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : []
}
