// The records from which a node's data plane (`swarmd-net`) configures the kernel. The leader derives them from the
// store and sends them to workers as assignments; the worker passes them on to `swarmd-net` unchanged. Addresses are
// written without a prefix length unless a comment says CIDR.

import { type IpAddress, parseAddress } from '../../lib/ip/cidr.ts'
import type { HttpRole } from './backend-address.ts'
import type { EncryptionReport, EncryptionStage } from './cluster-encryption.ts'

/**
 * What other nodes have to know about a node to send packets to it. In a small cluster, every node gets these records of
 * all nodes. In a large one, it gets those that it needs (docs/design/overlay.md).
 */
export interface Peer {
  readonly nodeId: string
  readonly hostname: string
  /** 1–8190, unique in the cluster; determines the node's block of addresses on the ingress network */
  readonly number: number
  /** IP address to which other nodes send VXLAN packets for this node */
  readonly address: string
  /** UDP port on which the node receives unencrypted VXLAN packets */
  readonly port: number
  /** smallest MTU of the node's network interfaces that carry traffic between nodes; 0 if unknown */
  readonly mtu: number
  /**
   * WireGuard public keys in the format of src/overlay/wireguard/rotation.ts; empty if the node cannot encrypt, and
   * `encryptionProblem` then contains the reason
   */
  readonly encryptionKeys: readonly string[]
  readonly encryptionProblem: string
  /** the cluster's stage of encryption, the same for all nodes; undefined means `off` */
  readonly encryption?: EncryptionStage
  /** true: the node has just joined, and opens no published port, because it might still pass requests on in clear */
  readonly awaitsEncryption?: boolean
  /** port on which a manager listens for other nodes; undefined for workers */
  readonly controlPort?: number
  /** true: the cluster is so large that not every node knows every other */
  readonly sparse?: boolean
  /** true: the node's kernel echoes probes, so lost probes indicate a fault; undefined for a node that is down */
  readonly answersProbes?: boolean
  /** true: the node is down, and its kernel echoes probes if it still runs. */
  readonly mayAnswerProbes?: boolean
  /** the node's IPv6 support, copied from `DataPlaneReport.ipv6` */
  readonly ipv6?: Ipv6Support
}

/** `address`: clients can reach the machine by IPv6. `disabled`: its kernel has no IPv6, so its tasks cannot have it either. */
export type Ipv6Support = 'address' | 'disabled'

/** A cluster-wide network. */
export interface OverlayNetwork {
  readonly id: string
  readonly name: string
  readonly vni: number
  readonly subnets: readonly {
    /** IPv4 or IPv6 subnet: `10.0.1.0/24` */
    readonly subnet: string
    readonly gateway: string
  }[]
  readonly internal: boolean
  readonly encrypted: boolean
  readonly attachable: boolean
  /** whether this is the ingress network, in which each node has a block of addresses */
  readonly ingress: boolean
  /** the MTU that the user has set; 0: the data plane calculates the MTU from `Peer.mtu` of all nodes */
  readonly mtu: number
}

/**
 * The attachment of one container to one network. The container belongs to a task, or was started with `docker run
 * --network`. Every node with containers on the network gets this record.
 */
export interface OverlayEndpoint {
  /** id of the task or attachment */
  readonly taskId: string
  readonly networkId: string
  /** `Peer.number` of the node on which the container runs */
  readonly nodeNumber: number
  readonly addresses: readonly string[]
  readonly serviceId: string
  readonly serviceName: string
  /** the number of the task's slot; 0 for global services */
  readonly slot: number
  /** name of the container, which other containers on the network can resolve */
  readonly name: string
  readonly hostname: string
  /** DNS aliases of a container that was started with `docker run`; the aliases of a task are in OverlayService */
  readonly aliases: readonly string[]
  /**
   * Whether the container may get new connections: it runs, is healthy and does not have to stop. Otherwise, the
   * service's virtual address, published ports and DNS names do not lead to it.
   */
  readonly serving: boolean
  /** true: the task is starting and not yet `serving` */
  readonly starting?: boolean
  /** true: the task is `starting` only because it does not listen yet; on Docker it would be serving */
  readonly awaitsPorts?: boolean
  /** true: the task had no ports to wait for, because the other replicas were silent, and it listens on none yet */
  readonly unproven?: boolean
  /** true: the task is `starting`, and its health check connects to a name of its own service */
  readonly checksOwnName?: boolean
  /** true: the container's node is down. A node that does not probe that node then closes its connections to the container. */
  readonly lost?: boolean
  /** true: the container served when its node fell silent, and may still do so. It is not `serving`; see `mayServe`. */
  readonly unknown?: boolean
  /** true: the container is `lost`, and another task does its work, or it will be stopped in any case */
  readonly replaced?: boolean
  /** true: the container is `lost`, and its service has other replicas */
  readonly hasSiblings?: boolean
  /** true: the container is `replaced`, and was its service's single replica */
  readonly single?: boolean
  /** true: the container is `single`, and this node sends new connections to its successor. Set by each node, never by a manager. */
  readonly superseded?: boolean
  /** What this node's probes say about the node of a `lost` container; undefined if it sends none. Set by each node, never by a manager. */
  readonly contact?: Contact
  /**
   * true: swarmd has stopped on the container's node, which may be shutting down, that node is silent, the container has not opened its
   * public port, or its pod lacks a joiner. New connections then prefer other containers; see `balancedOver`.
   */
  readonly leaving?: boolean
  /** Why this node suspects that the container is unreachable. Set by each node, never by a manager; see `leastSuspected`. */
  readonly doubt?: Doubt
  /**
   * Only true on the ingress network, for a container that is also on an encrypted network. Nodes then encrypt the
   * traffic from published ports to the container too.
   */
  readonly encrypted: boolean
  /** whether the container is the HTTP proxy or one of its back ends; only set on the ingress network */
  readonly httpRole?: HttpRole
  /**
   * Maps each published port, as `port/protocol`, to the port in this task's container. While an update changes the target ports, they
   * differ from those in the service's record. Only set on the ingress network.
   */
  readonly targets?: Readonly<Record<string, number>>
  /** While an update changes the port of a route: maps the port to which the HTTP proxy may connect to that of this container. */
  readonly routePorts?: Readonly<Record<string, number>>
  /** The name of the task's stack, if that is a copy of another (api/rbac/stack-copy.ts). */
  readonly copy?: string
  /** true: the task may open connections only to end points with the same `copy` */
  readonly closed?: boolean
}

/**
 * Reasons to suspect that a container is unreachable, the mildest first. `narrow`: large packets do not reach its node. `silent`: no
 * packets reach its node. `dead`: its node reports that the container is gone or has failed.
 */
const DOUBTS = ['narrow', 'silent', 'dead'] as const
export type Doubt = (typeof DOUBTS)[number]

/** `unsure`: some probes were lost, or none has returned yet. `long-silent`: the silence has lasted too long to be a brief outage. */
export type Contact = 'answers' | 'unsure' | 'silent' | 'long-silent'

export interface PublishedPort {
  readonly protocol: 'tcp' | 'udp' | 'sctp'
  readonly published: number
  readonly target: number
  /** true: a node forwards connections on this port only to its own tasks of the service, if it has any */
  readonly preferLocal: boolean
  /** The nodes that open the port; undefined: all. A 0.9.0 node ignores it. */
  readonly nodeIds?: readonly string[]
}

/** A published port that nodes open only on some of their addresses. */
export interface AddressedPort extends PublishedPort {
  /** IP addresses, subnets or names of network interfaces, as in publish-addresses.ts; never empty */
  readonly addresses: readonly string[]
}

/** How long new connections wait for a service whose last serving task is replaced on purpose. */
export const HOLD_MAX_MS = 10_000

/** Tells nodes to let new TCP connections to a service wait, because a successor is about to answer them. */
export interface ConnectionHold {
  /** A node holds connections for HOLD_MAX_MS after it has first seen this id, and no longer. */
  readonly id: string
  /** the successors, whose own connections do not wait */
  readonly taskIds: readonly string[]
  /** The addresses of other held services' successors. They are exempt too; otherwise two that call each other would both hang. */
  readonly callers?: readonly string[]
  /** the container's ports on which no successor answers yet; never empty */
  readonly ports: readonly number[]
}

/** A service on one network. Only its record for the ingress network contains the published ports. */
export interface OverlayService {
  readonly serviceId: string
  readonly networkId: string
  readonly name: string
  readonly aliases: readonly string[]
  /** the name of the service's stack; undefined for a service without a stack */
  readonly stack?: string
  /** as `OverlayEndpoint.copy` */
  readonly copy?: string
  /** IPv4 and IPv6 addresses; empty if the service uses DNS round robin (`dnsrr`) instead */
  readonly virtualIps: readonly string[]
  readonly ports: readonly PublishedPort[]
  /** Ports that are open only on some addresses of the nodes, and are not in `ports`. undefined: the service has no such ports. */
  readonly portsAt?: readonly AddressedPort[]
  /**
   * Ports that one version of the service publishes in ingress mode, and another in host mode. A node leaves such a port to a container,
   * but forwards its connections as long as a task with the port in ingress mode serves.
   */
  readonly sharedPorts?: readonly (PublishedPort | AddressedPort)[]
  /** Ports with `nodeIds`, in a field of their own so that a 0.9.0 node opens none. No data plane gets it; see ports-on-node.ts. */
  readonly limited?: PortLists
  /** connections from one client address go to the same task as long as the set of tasks stays the same */
  readonly affinity: boolean
  /** A service with only routes has a record on the ingress network just while this or `external` is set. */
  readonly hold?: ConnectionHold
  /** The DNS name or address outside the cluster to which the service's names lead. */
  readonly external?: string
  /** Set with `external`: the host name that the service's containers had. A 0.9.0 node ignores it. */
  readonly hostname?: string
  /** Set with `external` on the ingress network, for a service that the HTTP proxy sends requests to. */
  readonly externalRoutes?: ExternalRoutes
}

export type PortLists = Pick<OverlayService, 'ports' | 'portsAt' | 'sharedPorts'>

export interface ExternalRoutes {
  /** the host's ports that the service's routes name */
  readonly ports: readonly number[]
  /** The subnets of all networks, which the proxy must not reach. A node has the records of only those networks that it uses. */
  readonly subnets: readonly NetworkSubnet[]
}

export interface NetworkSubnet {
  /** the network's name */
  readonly network: string
  /** CIDR */
  readonly subnet: string
}

export type DataPlaneRecord =
  | { readonly kind: 'peer'; readonly peer: Peer }
  | { readonly kind: 'overlay-network'; readonly network: OverlayNetwork }
  | { readonly kind: 'end-point'; readonly endpoint: OverlayEndpoint }
  | { readonly kind: 'overlay-service'; readonly service: OverlayService }

export type DataPlaneKind = DataPlaneRecord['kind']

export interface DataPlaneKey {
  readonly kind: DataPlaneKind
  /** peer: node id; overlay-network: network id; end-point: taskId/networkId; overlay-service: serviceId/networkId */
  readonly id: string
}

export function dataPlaneKey(record: DataPlaneRecord): DataPlaneKey {
  switch (record.kind) {
    case 'peer':
      return { kind: 'peer', id: record.peer.nodeId }
    case 'overlay-network':
      return { kind: 'overlay-network', id: record.network.id }
    case 'end-point':
      return { kind: 'end-point', id: `${record.endpoint.taskId}/${record.endpoint.networkId}` }
    case 'overlay-service':
      return { kind: 'overlay-service', id: `${record.service.serviceId}/${record.service.networkId}` }
  }
}

/** A DataPlaneReport contains at most this many routes, and at most this many problems. Managers refuse larger reports. */
export const MAX_REPORTED = 1_000

/** A worker's report on its node's data plane, stored in Node.dataPath. */
export interface DataPlaneReport {
  /**
   * UDP port on which the node receives unencrypted VXLAN packets; differs from the cluster's port if two nodes run on
   * one host
   */
  readonly port: number
  readonly mtu: number
  readonly encryptionKeys: readonly string[]
  /** why the node cannot encrypt; empty if it can */
  readonly encryptionProblem: string
  /** undefined in the stage `off` */
  readonly encryption?: EncryptionReport
  /** destinations of the host's routes in CIDR notation, without the routes of the data plane itself */
  readonly routes: readonly string[]
  /** the /16 around each private address of the host (private-ranges.ts) */
  readonly privateRanges?: readonly string[]
  /** `NodeRanges.subnet` as the data plane knows it. Without it, a 0.9.0 leader takes the node for one that cannot change its ranges. */
  readonly nodeSubnet?: string
  /** `NodeRanges.ipv6Prefix` as the data plane knows it */
  readonly ipv6Prefix?: string
  /** Without this, a 0.9.0 leader sends the node all peers, even in a large cluster. */
  readonly takesSparsePeers?: boolean
  /** see `Peer.answersProbes` */
  readonly answersProbes?: boolean
  /** the tunnels to other nodes that lose probes; undefined if there are none */
  readonly brokenPaths?: readonly BrokenPath[]
  /** the services with ports or routes whose task on this node stands in for one on a silent node */
  readonly spares?: readonly SpareReport[]
  /** the node's IPv6 support; undefined if the machine has no IPv6 address */
  readonly ipv6?: Ipv6Support
  /** What does not work on this node, for example because another program uses a published port or the kernel lacks a feature. */
  readonly problems: readonly DataPlaneProblem[]
}

export interface SpareReport {
  readonly serviceId: string
  /** false only if the node knows that no client has connected through a published port or a route */
  readonly hasClients: boolean
}

/** A tunnel to another node on which probes have been lost for some time, in one direction or both. */
export interface BrokenPath {
  readonly nodeId: string
  /** whether the broken tunnel is the encrypted one (WireGuard) */
  readonly encrypted: boolean
  /** size of the largest packet that passes between the two hosts; 0 if no packet passes */
  readonly mtu: number
}

/** Problem code: the host has lost an address at which other nodes reach it, and the node could not switch to another address. */
export const ADDRESS_GONE = 'ADDRESS_GONE'

/** Problem code: the node does not open a port, because it has none of the addresses on which the port is published. */
export const ADDRESS_NOT_HERE = 'ADDRESS_NOT_HERE'

/** Problem code: a chain of the host's own nftables drops what the host should forward for the data plane. */
export const FORWARD_DROPPED = 'FORWARD_DROPPED'
/** Problem code: the host does not forward packets from one of its own links. */
export const FORWARDING_OFF = 'FORWARDING_OFF'
/** Problem code: a chain of the host's own nftables drops the tunnel packets that come out of WireGuard. */
export const TUNNEL_DROPPED = 'TUNNEL_DROPPED'
/** Problem code: the kernel's connection table has no or little room for new connections. */
export const CONNTRACK_FULL = 'CONNTRACK_FULL'

/** Problem code: the node's name servers do not answer. */
export const UPSTREAM_DNS_DEAD = 'UPSTREAM_DNS_DEAD'
/** Problem code: the host of an external service has only refused addresses. The subject is the service's id. */
export const EXTERNAL_REFUSED = 'EXTERNAL_REFUSED'
/** Problem code: the name servers have no address for the host of an external service. The subject is the service's id. */
export const EXTERNAL_UNKNOWN = 'EXTERNAL_UNKNOWN'
/** Problem code: another program has removed the Docker Engine's own firewall rules. */
export const ENGINE_RULES_LOST = 'ENGINE_RULES_LOST'

/** Codes of data plane problems that affect all networks. All other problems affect only one port or one network. */
export const FATAL_PROBLEMS: ReadonlySet<string> = new Set([
  'DATA_PLANE_FAILED',
  'DATA_PLANE_DOWN',
  'DATA_PLANE_UNAVAILABLE',
  'NOT_IN_CLUSTER',
])

export interface DataPlaneProblem {
  /** PORT_IN_USE, ADDRESS_NOT_HERE, NETWORK_NAME_TAKEN, ENCRYPTION_UNAVAILABLE, DATA_PLANE_DOWN, … */
  readonly code: string
  readonly message: string
  /** what the problem concerns: a port (`8080/tcp`), the id of a network or service, or empty */
  readonly subject: string
}

/**
 * The MAC address of an end point: 02:42 and the four bytes of its IPv4 address. Without IPv4, the last four bytes are
 * the XOR of the four 32-bit words of the IPv6 address, so that neighbouring addresses get different MAC addresses.
 */
export function endpointMac(addresses: readonly string[]): string {
  const parsed = addresses.flatMap((address) => parseAddress(address) ?? [])
  const address: IpAddress = parsed.find(({ family }) => family === 4) ?? parsed[0] ?? { family: 4, value: 0n }
  const words = [96n, 64n, 32n, 0n].map((shift) => (address.value >> shift) & 0xffffffffn)
  const value = words.reduce((sum, word) => sum ^ word, 0n)
  const bytes = [24n, 16n, 8n, 0n].map((shift) => ((value >> shift) & 0xffn).toString(16).padStart(2, '0'))
  return `02:42:${bytes.join(':')}`
}

/** Whether the container served when the leader last heard of it. */
export function hasServed({ serving, unknown }: OverlayEndpoint): boolean {
  return serving || unknown === true
}

/** Whether this node may send new connections to the container. An `unknown` one needs a sign of life from its node. */
export function mayServe({ serving, unknown, lost, contact, doubt }: OverlayEndpoint): boolean {
  return serving || (unknown === true && doubt !== 'dead' && (!lost || contact === 'answers'))
}

/**
 * Of the end points that may serve, those with the mildest `doubt`, ideally none. A doubt may be wrong, so it never excludes all end
 * points. Among equals, `unknown` ones are the last resort, unless all others are `unproven`.
 */
export function leastSuspected(endpoints: readonly OverlayEndpoint[]): readonly OverlayEndpoint[] {
  const able = endpoints.filter(mayServe)
  const least = [undefined, ...DOUBTS].find((doubt) => able.some((endpoint) => endpoint.doubt === doubt))
  const best = able.filter(({ doubt }) => doubt === least)
  const known = best.filter(({ serving }) => serving)
  const needsUnknown = known.length < best.length && known.every(({ unproven }) => unproven)
  return needsUnknown ? best.filter(({ serving }) => !serving) : known
}

/**
 * The end points of a service that get new connections. End points on a `leaving` node are left out, unless no others are serving. With
 * `affinity` they are never left out, because their clients would move to another task at each restart of swarmd.
 */
export function balancedOver(endpoints: readonly OverlayEndpoint[], affinity: boolean): readonly OverlayEndpoint[] {
  const serving = leastSuspected(endpoints)
  const staying = serving.filter((endpoint) => !endpoint.leaving)
  return affinity || staying.length === 0 ? serving : staying
}
