// Decides which networks of the engine a task's container uses, with which addresses and name server. Also creates the content of the
// container's hosts file.

import type { Attachment, Network, Task } from '../../api/objects.ts'
import type { PortConfig } from '../../api/spec.ts'
import { CodedError } from '../../lib/errors.ts'
import { blockBits } from '../../lib/ip/address-block.ts'
import { type Cidr, formatAddress, formatCidr, parseAddress, parseCidr, widthOf } from '../../lib/ip/cidr.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { DataPlaneFacts } from '../../overlay/control/client.ts'
import { EGRESS_LINK_PREFIX, LINK_NAME_KEY } from '../../overlay/driver/link-name.ts'
import { EGRESS_NETWORK_ID, type HostModePort } from '../../overlay/records/desired-state.ts'
import {
  EGRESS_NETWORK_NAME,
  ENDPOINT_COPY_TASK_KEY,
  ENDPOINT_DNS_KEY,
  ENDPOINT_OTHERS_KEY,
  ENDPOINT_PORTS_KEY,
  ENDPOINT_REPLIES_KEY,
  ENDPOINT_SIBLINGS_KEY,
  NETWORK_GATEWAY_KEY,
  NETWORK_ID_KEY,
  NETWORK_VNI_KEY,
  PORTS_NETWORK_ID,
  PORTS_NETWORK_NAME,
  portsOption,
  upstreamsOption,
} from '../../overlay/records/driver-options.ts'
import { type ResolvedTask, taskFailed } from '../executor.ts'
import { type NodeLocalSettings, nodeLocalPart } from './node-local-part.ts'

/** The wanted state of an engine network. */
export interface LocalNetwork {
  /** id of the cluster network; networks that only this node uses have a fixed id */
  readonly id: string
  readonly name: string
  /** the name of the network driver; undefined for the engine's `bridge` driver, which chooses the addresses itself */
  readonly driver: string | undefined
  readonly subnets: readonly { readonly subnet: string; readonly gateway: string }[]
  readonly options: Readonly<Record<string, string>>
  /** the settings of a node-local network, which replace `driver` and `options` */
  readonly nodeLocal?: NodeLocalSettings
}

/** The engine's EndpointSettings for one network. */
export interface EndpointSettings {
  readonly IPAMConfig?: { readonly IPv4Address?: string; readonly IPv6Address?: string }
  readonly Aliases?: string[]
  readonly DriverOpts?: DriverOptions
}

type DriverOptions = Readonly<Record<string, string>>

export interface ContainerNetworks {
  /** networks that must exist while the container does */
  readonly networks: readonly LocalNetwork[]
  /**
   * The container's settings for each network, by the network's name on the engine. Older engines accept only the first of them in the
   * request that creates the container.
   */
  readonly endpoints: readonly (readonly [name: string, settings: EndpointSettings])[]
  /**
   * The data plane's name server, for HostConfig.Dns. Engines before 28 may start the container's program before swarmd-net has taken
   * over 127.0.0.11; the engine's resolver then forwards to this address. undefined: the container is on node-local networks only.
   */
  readonly nameServer: string | undefined
  /** addresses that /etc/hosts gives for the container's own host name, by the network's name; `ownAddresses` orders them */
  readonly addresses: readonly (readonly [name: string, addresses: readonly string[]])[]
  /** networks on which the engine chooses addresses at the container's start; these are then added to /etc/hosts too */
  readonly lateNetworks?: readonly string[]
  /** host-mode ports that the data plane publishes, not the engine */
  readonly ports: readonly HostModePort[]
}

const PREDEFINED: ReadonlySet<string> = new Set(['host', 'none', 'bridge'])

/** The engine's own networks (`host`, `none`, `bridge`) that the task uses. */
export function predefinedNetworks(resolved: ResolvedTask): readonly string[] {
  const targets = (resolved.task.spec.Networks ?? []).map(({ Target = '' }) => Target)
  return targets.filter((target) => PREDEFINED.has(target) && !resolved.networks.has(target))
}

/** The networks that a container needs, and its options for them. */
export interface NetworkNeeds {
  readonly attachments: readonly Attachment[]
  /** cluster networks by id, including at least those of `attachments` */
  readonly networks: ReadonlyMap<string, Network>
  /** names of networks outside the cluster to which the container is connected too, such as `bridge` */
  readonly others: readonly string[]
  /**
   * True if the container is already on an overlay network that is not internal. It then needs the egress network (for outgoing traffic)
   * even if `attachments` is empty.
   */
  readonly isOnOpenOverlay?: boolean
  /** True for a task's container. It never changes its networks, so the data plane can be told about all of them in advance. */
  readonly isTask?: boolean
  /** see `LocalAttachment.copyTaskId` */
  readonly copyTaskId?: string | undefined
  readonly publishesOnHost: boolean
  /**
   * Host-mode ports. The data plane publishes them if the container is on the ingress network, or belongs to a copy of a stack. Otherwise a
   * bridge of the engine does, through which a closed copy would reach the outside.
   */
  readonly ports?: readonly HostModePort[]
  /** the container's own name servers (`--dns`) */
  readonly nameServers: readonly string[]
  /** the driver options (`DriverOpts`) that the user has set for each network, by the network's id */
  readonly driverOptions?: ReadonlyMap<string, DriverOptions>
}

/**
 * The networks of a task's container. undefined: the task is on no cluster network, so its container uses the engine's default bridge.
 * @throws {CodedError} as `networksFor`
 */
export function containerNetworks(
  resolved: ResolvedTask,
  facts: DataPlaneFacts,
  ports: readonly HostModePort[] = [],
): ContainerNetworks | undefined {
  const { task, networks } = resolved
  if (task.attachments.length === 0) return undefined
  return networksFor(
    {
      attachments: task.attachments,
      networks,
      others: predefinedNetworks(resolved),
      isTask: true,
      copyTaskId: task.isOfCopy && task.id,
      publishesOnHost: hostPorts(task).length > 0,
      ports,
      nameServers: task.spec.ContainerSpec?.DNSConfig?.Nameservers ?? [],
      driverOptions: new Map(
        (task.spec.Networks ?? []).map(({ Target = '', DriverOpts }) => [Target, usersOptions(DriverOpts)]),
      ),
    },
    facts,
  )
}

/** Drops the driver options that swarmd uses itself, such as those that publish ports, so that a spec cannot set them. */
function usersOptions(options: DriverOptions | null | undefined): DriverOptions {
  return Object.fromEntries(Object.entries(options ?? {}).filter(([key]) => !key.startsWith('io.swarmctl.')))
}

/** @throws {CodedError} TASK_FAILED; NETWORK_NOT_ASSIGNED (retryable) until this node has received the network */
export function networksFor(needs: NetworkNeeds, facts: DataPlaneFacts): ContainerNetworks {
  const parts = needs.attachments.flatMap(({ networkId }) => nodeLocalPart(needs.networks.get(networkId)) ?? [])
  const attachments = needs.attachments.filter(({ networkId }) => !parts.some(({ id }) => id === networkId))
  // A node-local network that is not internal has its own gateway, so the container then needs no egress network for outgoing traffic.
  const open = parts.filter(({ nodeLocal }) => !nodeLocal.isInternal).map(({ name }) => name)
  const rest = overlaysFor(
    { ...needs, attachments, others: [...open, ...needs.others] },
    parts.map(({ name }) => name),
    facts,
  )
  const closed = parts.filter(({ nodeLocal }) => nodeLocal.isInternal).map(({ name }) => [name, {}] as const)
  const optionsOf = new Map(parts.map(({ id, name }) => [name, needs.driverOptions?.get(id) ?? {}]))
  return {
    ...rest,
    networks: [...rest.networks, ...parts],
    endpoints: [...rest.endpoints, ...closed].map(([name, settings]) => [
      name,
      withOptions(settings, optionsOf.get(name) ?? {}),
    ]),
    // Without an overlay, the container cannot reach the data plane, so the engine resolves names.
    nameServer: attachments.length > 0 ? rest.nameServer : undefined,
  }
}

/** @param nodeLocal names of the container's node-local networks */
function overlaysFor(needs: NetworkNeeds, nodeLocal: readonly string[], facts: DataPlaneFacts): ContainerNetworks {
  const { others } = needs
  if (others.includes('host')) {
    throw taskFailed(
      'conflicting options: container sharing network namespace with another container or host cannot be connected to any other network',
    )
  }
  if (others.includes('none')) {
    throw taskFailed(
      'container cannot be connected to multiple networks with one of the networks in private (none) mode',
    )
  }
  const places = needs.attachments.map((attachment) => {
    const network = needs.networks.get(attachment.networkId)
    if (!network) {
      throw new CodedError('NETWORK_NOT_ASSIGNED', `this node has not received network ${attachment.networkId} yet`, {
        retryable: true,
      })
    }
    return placeOf(network, attachment, facts)
  })
  const onIngress = places.some(({ network }) => network.spec.Ingress)
  const isInternal = !needs.isOnOpenOverlay && places.every(({ network }) => network.spec.Internal)
  const hasOther = others.length > 0
  const hasOurPorts = onIngress || (needs.copyTaskId !== undefined && !isInternal && !hasOther)
  const ports = hasOurPorts ? (needs.ports ?? []) : []
  const publishes = !isInternal && !hasOurPorts && needs.publishesOnHost
  const egress = !onIngress && !isInternal && !publishes && !hasOther
  const own = [...(egress ? [egressNetwork(facts)] : []), ...(publishes && !hasOther ? [PORTS_NETWORK] : [])]
  const overlays = places.filter(({ network }) => !network.spec.Ingress)
  const hasOwnLink = overlays.length > 0 || nodeLocal.length > 0
  const shown = hasOwnLink ? overlays : places
  const isBesideOthers = needs.isTask && (hasOther || nodeLocal.length > 0)
  const common = {
    ...(needs.copyTaskId && { [ENDPOINT_COPY_TASK_KEY]: needs.copyTaskId }),
    ...(needs.nameServers.length > 0 && { [ENDPOINT_DNS_KEY]: upstreamsOption(needs.nameServers) }),
    ...(isBesideOthers && { [ENDPOINT_OTHERS_KEY]: hasOther ? 'gateway' : 'internal' }),
  }
  const egressOptions = {
    ...common,
    ...((hasOwnLink || hasOther || needs.isOnOpenOverlay) && { [LINK_NAME_KEY]: `${EGRESS_LINK_PREFIX}0` }),
    ...(onIngress && hasOther && { [ENDPOINT_REPLIES_KEY]: 'true' }),
    ...(ports.length > 0 && { [ENDPOINT_PORTS_KEY]: portsOption(ports) }),
  }
  const optionsOf = ({ id, spec }: Network) =>
    spec.Ingress ? egressOptions : { ...needs.driverOptions?.get(id), ...common }
  return {
    networks: [...places.map(({ local }) => local), ...own],
    endpoints: [
      ...[...overlays, ...places.filter(({ network }) => network.spec.Ingress)].map(
        ({ network, local, settings }) => [local.name, withOptions(settings, optionsOf(network))] as const,
      ),
      ...own.map(({ name, driver }) => [name, withOptions({}, driver ? egressOptions : {})] as const),
      ...others.map((name) => [name, {}] as const),
    ],
    nameServer: onIngress || egress ? facts.dnsAddress : (places[0]?.local.subnets[0]?.gateway ?? facts.dnsAddress),
    addresses: shown.map(({ local, addresses }) => [local.name, addresses]),
    ...(shown.length === 0 && nodeLocal.length > 0 && { lateNetworks: nodeLocal }),
    ports,
  }
}

/**
 * Replaces the networks' names in the cluster by their names on the engine.
 * @param partNames the engine's name of each network, by its name in the cluster
 */
export function withPartNames(networks: ContainerNetworks, partNames: ReadonlyMap<string, string>): ContainerNetworks {
  const partName = (name: string) => partNames.get(name) ?? name
  return {
    ...networks,
    networks: networks.networks.map((network) => ({ ...network, name: partName(network.name) })),
    endpoints: networks.endpoints.map(([name, settings]) => [partName(name), settings]),
    addresses: networks.addresses.map(([name, addresses]) => [partName(name), addresses]),
    ...(networks.lateNetworks && { lateNetworks: networks.lateNetworks.map(partName) }),
  }
}

/**
 * The addresses of the container's host name, beginning with that of `eth0`. Older engines number the links by their own names of the
 * networks, so call this after `withPartNames`: `app` sorts before `app-db`, but `app.ID` after it.
 */
export function ownAddresses({ addresses }: ContainerNetworks): readonly string[] {
  return addresses.toSorted(([a], [b]) => compareText(a, b)).flatMap(([, ofNetwork]) => ofNetwork)
}

/**
 * Adds a driver option that tells the network driver how many cluster networks the container joins. Older engines need the network
 * interfaces only after the last join, so the driver can then create them in parallel.
 */
export function withSiblings({ endpoints, networks }: ContainerNetworks): ContainerNetworks['endpoints'] {
  const ours = new Set(networks.flatMap(({ name, driver }) => (driver === undefined ? [] : [name])))
  const count = endpoints.filter(([name]) => ours.has(name)).length
  if (count < 2) return endpoints
  const DriverOpts = { [ENDPOINT_SIBLINGS_KEY]: String(count) }
  return endpoints.map(([name, settings]) =>
    ours.has(name) ? [name, { ...settings, DriverOpts: { ...settings.DriverOpts, ...DriverOpts } }] : [name, settings],
  )
}

function withOptions(settings: EndpointSettings, DriverOpts: DriverOptions): EndpointSettings {
  return Object.keys(DriverOpts).length > 0 ? { ...settings, DriverOpts } : settings
}

/** Publishes host-mode ports of containers on cluster networks: unlike an overlay, this bridge network of the engine can publish ports. */
const PORTS_NETWORK: LocalNetwork = {
  id: PORTS_NETWORK_ID,
  name: PORTS_NETWORK_NAME,
  driver: undefined,
  subnets: [],
  options: {
    'com.docker.network.bridge.enable_icc': 'false',
    'com.docker.network.container_iface_prefix': EGRESS_LINK_PREFIX,
  },
}

/** The requested host-mode ports; a published port of 0 means any free one. */
export function hostPorts({ endpoint }: Pick<Task, 'endpoint'>): readonly PortConfig[] {
  const ports = endpoint?.ports ?? endpoint?.spec.Ports ?? []
  return ports.filter(({ PublishMode, TargetPort }) => PublishMode === 'host' && TargetPort)
}

interface Place {
  readonly network: Network
  readonly local: LocalNetwork
  readonly settings: EndpointSettings
  readonly addresses: readonly string[]
}

function placeOf(network: Network, attachment: Attachment, facts: DataPlaneFacts): Place {
  const addresses = attachment.addresses.map((address) => address.split('/')[0] ?? '')
  const v4 = addresses.find((address) => !address.includes(':'))
  const v6 = addresses.find((address) => address.includes(':'))
  if (v4 === undefined && v6 === undefined) {
    throw taskFailed(`no address was given on network ${network.spec.Name ?? network.id}`)
  }
  return {
    network,
    addresses,
    local: network.spec.Ingress ? ingressPart(network, v4 ?? '', facts) : overlayPart(network, facts),
    settings: {
      IPAMConfig: { ...(v4 && { IPv4Address: v4 }), ...(v6 && { IPv6Address: v6 }) },
      ...(attachment.aliases.length > 0 && { Aliases: [...attachment.aliases] }),
    },
  }
}

/** The engine network that belongs to a cluster network. `ingressPart` adapts it for the ingress network. */
function overlayPart(network: Network, { driver }: DataPlaneFacts): LocalNetwork {
  return {
    id: network.id,
    name: network.spec.Name ?? '',
    driver,
    subnets: (network.allocated?.subnets ?? []).map(({ subnet, gateway }) => ({ subnet, gateway })),
    options: { [NETWORK_ID_KEY]: network.id, [NETWORK_VNI_KEY]: String(network.allocated?.vni ?? 0) },
  }
}

/**
 * The engine network for the ingress network. Its subnet is only this node's block, because the blocks of other nodes are reached through
 * the gateway.
 */
function ingressPart(network: Network, address: string, facts: DataPlaneFacts): LocalNetwork {
  const part = overlayPart(network, facts)
  const cidr = part.subnets.map(({ subnet }) => parseCidr(subnet)).find((one): one is Cidr => one?.family === 4)
  const own = parseAddress(address)
  if (!cidr || !own) throw taskFailed(`no IPv4 address on the ingress network ${network.spec.Name ?? network.id}`)
  const bits = blockBits(cidr)
  const base = (own.value >> BigInt(bits)) << BigInt(bits)
  const subnet = formatCidr({ family: 4, base, prefix: widthOf(4) - bits })
  const gateway = formatAddress({ family: 4, value: base + 1n })
  return { ...part, subnets: [{ subnet, gateway }], options: { ...part.options, [NETWORK_GATEWAY_KEY]: 'true' } }
}

/** The engine network for containers that need access to the outside but publish no ports. The network driver chooses their addresses. */
function egressNetwork({ driver, egressSubnet, egressGateway }: DataPlaneFacts): LocalNetwork {
  return {
    id: EGRESS_NETWORK_ID,
    name: EGRESS_NETWORK_NAME,
    driver,
    subnets: [{ subnet: egressSubnet, gateway: egressGateway }],
    options: { [NETWORK_ID_KEY]: EGRESS_NETWORK_ID, [NETWORK_VNI_KEY]: '0', [NETWORK_GATEWAY_KEY]: 'true' },
  }
}

const HOSTS = `127.0.0.1	localhost
::1	localhost ip6-localhost ip6-loopback
fe00::0	ip6-localnet
ff00::0	ip6-mcastprefix
ff02::1	ip6-allnodes
ff02::2	ip6-allrouters
`

/**
 * The content of /etc/hosts. The engine's own file would list all addresses of the container under its host name, including the one for
 * outgoing traffic. A program that looks up its own name could then announce a wrong address.
 * @param extra `name:address`, as in HostConfig.ExtraHosts
 */
export function hostsFile(extra: readonly string[], addresses: readonly string[], hostname: string): string {
  const lines = extra.map((entry) => {
    const colon = entry.indexOf(':')
    return `${entry.slice(colon + 1)}\t${entry.slice(0, colon)}\n`
  })
  return `${HOSTS}${lines.join('')}${ownNameLines(addresses, hostname)}`
}

export function ownNameLines(addresses: readonly string[], hostname: string): string {
  const [short = ''] = hostname.split('.')
  const names = short === hostname ? hostname : `${hostname} ${short}`
  return addresses.map((address) => `${address}\t${names}\n`).join('')
}
